// Any bytes as what frames of lib739kv carry, in both directions: what can be
// read is the same when it has been written and read again.
#include <string>
#include <vector>

#include "client/link/frame_codec.h"
#include "kv/request/frames.h"
#include "server/auth/requester.h"
#include "tests/fuzz/fuzz.h"

namespace kv739::fuzz {
namespace {

// Returns what is written of the request at the start of `bytes`, or "".
std::string RewriteRequest(absl::string_view bytes) {
  kv::Reader in(bytes);
  kv::Request request;
  kv::Attempt attempt;
  if (!kv::ReadRequest(&in, &request, &attempt)) return "";
  KV739_FUZZ_CHECK(!kv::Label::Of(request).IsInternal(),
                   "a client asks for what only servers may");
  kv::Validate(request).IgnoreError();
  std::string written;
  kv::AppendRequest(request, attempt, &written);
  return written;
}

std::string RewriteResult(absl::string_view bytes) {
  kv::Reader in(bytes);
  kv::Result result;
  std::string written;
  if (kv::ReadResult(&in, &result)) kv::AppendResult(result, &written);
  return written;
}

}  // namespace

KV739_FUZZ_TARGET(client_payloads, 20000) {
  const std::string request = RewriteRequest(bytes);
  KV739_FUZZ_CHECK(RewriteRequest(request) == request,
                   "a request differs the second time");
  const std::string result = RewriteResult(bytes);
  KV739_FUZZ_CHECK(RewriteResult(result) == result,
                   "a result differs the second time");
  std::vector<kv::Result> answers;
  KV739_FUZZ_CHECK(client::DecodeAnswers(bytes, &answers) || answers.empty(),
                   "answers of a malformed payload");
  if (const auto requester = server::DecodeRequester(bytes)) {
    KV739_FUZZ_CHECK(server::EncodeRequester(*requester) == bytes,
                     "an asker has two forms");
  }
}

}  // namespace kv739::fuzz

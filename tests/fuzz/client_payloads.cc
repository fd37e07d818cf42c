// Any bytes as what frames of lib739kv carry, in both directions: what can be
// read is the same when it has been written and read again.
#include <string>
#include <vector>

#include "client/frame_codec.h"
#include "kv/net/operation_frames.h"
#include "server/auth/asker.h"
#include "server/frontend/native/frame_codec.h"
#include "tests/fuzz/fuzz.h"

namespace kv739::fuzz {
namespace {

template <typename Framed>
bool ReadTwice(absl::string_view bytes, Framed* first) {
  kv::Reader in(bytes);
  if (!ReadFramed(&in, first)) return false;
  std::string written;
  AppendFramed(*first, &written);
  kv::Reader again(written);
  Framed second;
  KV739_FUZZ_CHECK(
      ReadFramed(&again, &second) && again.done() && second == *first,
      "it is another one the second time");
  return true;
}

}  // namespace

KV739_FUZZ_TARGET(client_payloads, 20000) {
  if (FramedOperation operation; ReadTwice(bytes, &operation)) {
    KV739_FUZZ_CHECK(
        server::OperationOf(operation, 0).kind < server::OpKind::kDirectory,
        "a client asks for what only servers may");
  }
  FramedResult result;
  ReadTwice(bytes, &result);
  std::vector<client::Answer> answers;
  KV739_FUZZ_CHECK(client::DecodeAnswers(bytes, &answers) || answers.empty(),
                   "answers of a malformed payload");
  if (const auto asker = server::DecodeAsker(bytes)) {
    KV739_FUZZ_CHECK(server::EncodeAsker(*asker) == bytes,
                     "an asker has two forms");
  }
}

}  // namespace kv739::fuzz

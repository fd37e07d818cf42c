#include "client/link/frame_codec.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "kv/request/frames.h"

namespace kv739::client {
namespace {

kv::Attempt AttemptOf(const Outgoing& out, Instant now) {
  kv::Attempt attempt{.tag = out.tag,
                      .session = out.identity.session,
                      .sequence = out.identity.sequence,
                      .floor = out.floor,
                      .settles = out.settles,
                      .has_witnesses = out.has_witnesses};
  if (out.deadline != kNever) {
    // Rounded up: the server must not give up before the caller does.
    attempt.timeout_ms = static_cast<uint32_t>(std::clamp<Instant>(
        (out.deadline - now) / kMillisecond + 1, 1, UINT32_MAX));
  }
  if (out.operation->requester != nullptr) {
    attempt.requester = *out.operation->requester;
    attempt.requester_session = out.operation->NamesCaller();
  }
  return attempt;
}

}  // namespace

std::vector<kv::Result> RemoveUnsupported(uint32_t server_level,
                                          std::vector<Outgoing>* batch) {
  std::vector<kv::Result> results;
  if (server_level >= kv::kFeatureLevel) return results;
  std::erase_if(*batch, [&](const Outgoing& out) {
    const kv::Request& request = out.operation->request;
    if (server_level >= request.level()) return false;
    results.push_back(kv::Failure(
        kv::Code::kUnsupported,
        absl::StrCat(kv::NeedsLevel(request),
                     ", which this server does not support: upgrade all "
                     "servers")));
    results.back().tag = out.tag;
    return true;
  });
  return results;
}

void EncodeOperations(const std::vector<Outgoing>& batch, Instant now,
                      std::string* payload) {
  payload->clear();
  kv::AppendVarint(payload, batch.size());
  for (const Outgoing& out : batch) {
    kv::AppendRequest(out.operation->request, AttemptOf(out, now), payload);
  }
}

bool DecodeAnswers(absl::string_view payload,
                   std::vector<kv::Result>* answers) {
  kv::Reader in(payload);
  const size_t before = answers->size();
  uint64_t count = 0;
  bool good = in.Varint(&count);
  if (before == 0) answers->reserve(std::min(count, kMaxBatchOperations));
  for (; good && count > 0; --count) {
    good = kv::ReadResult(&in, &answers->emplace_back());
  }
  if (good && in.done()) return true;
  answers->resize(before);
  return false;
}

}  // namespace kv739::client

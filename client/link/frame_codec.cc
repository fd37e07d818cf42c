#include "client/link/frame_codec.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "kv/request/frames.h"

namespace kv739::client {
namespace {

kv::Attempt AttemptOf(const Outgoing& out, Instant now, uint32_t server_level) {
  kv::Attempt attempt{.tag = out.tag,
                      .session = out.identity.session,
                      .sequence = out.identity.sequence,
                      .floor = out.floor,
                      .omits_extension = server_level < kv::kCollectionLevel,
                      .settles = out.settles};
  if (out.deadline != kNever) {
    // Rounded up: the server must not give up before the caller does.
    attempt.timeout_ms = static_cast<uint32_t>(std::clamp<Instant>(
        (out.deadline - now) / kMillisecond + 1, 1, UINT32_MAX));
  }
  if (out.operation->requester != nullptr) {
    attempt.requester = *out.operation->requester;
    attempt.requester_session =
        out.operation->NamesCaller() && server_level >= kv::kGenerationLevel;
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
    if (kv::FitsOperationsFrame(request) ||
        server_level >= std::max(request.level(), kv::kRequestLevel)) {
      return false;
    }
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

FrameType EncodeOperations(const std::vector<Outgoing>& batch, Instant now,
                           std::string* payload, uint32_t server_level) {
  const FrameType type = server_level >= kv::kRequestLevel
                             ? FrameType::kRequests
                             : FrameType::kOperations;
  payload->clear();
  kv::AppendVarint(payload, batch.size());
  for (const Outgoing& out : batch) {
    kv::AppendRequest(type, out.operation->request,
                      AttemptOf(out, now, server_level), payload);
  }
  return type;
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

#include "client/frame_codec.h"

#include <algorithm>
#include <memory>

#include "kv/net/operation_frames.h"

namespace kv739::client {
namespace {

FramedOperation::Kind FramedKind(OpKind kind) {
  using Kind = FramedOperation::Kind;
  switch (kind) {
    case OpKind::kGet:
      break;
    case OpKind::kPut:
      return Kind::kPut;
    case OpKind::kDelete:
      return Kind::kDelete;
    case OpKind::kAppend:
      return Kind::kAppend;
    case OpKind::kCas:
      return Kind::kCompareAndSwap;
    case OpKind::kDeleteIf:
      return Kind::kCompareAndDelete;
    case OpKind::kOpenSession:
      return Kind::kOpenSession;
    case OpKind::kScan:
      return Kind::kScan;
  }
  return Kind::kGet;
}

FramedOperation Framed(const Outgoing& out, Instant now,
                       uint32_t server_level) {
  const Request& request = out.operation->request;
  FramedOperation framed;
  framed.kind = FramedKind(request.kind);
  framed.stale = request.stale;
  framed.without_values = request.blind;
  framed.tag = out.tag;
  if (out.deadline != kNever) {
    // Rounded up: the server must not give up before the caller does.
    framed.timeout_ms = static_cast<uint32_t>(std::clamp<Instant>(
        (out.deadline - now) / kMillisecond + 1, 1, UINT32_MAX));
  }
  if (request.asker != nullptr) {
    framed.asker = *request.asker;
    framed.askers_session =
        request.given != nullptr && server_level >= kv::kGenerationLevel;
  }
  framed.key = request.key;
  framed.value = request.value;
  framed.session = out.identity.session;
  framed.sequence = out.identity.sequence;
  framed.floor = out.floor;
  framed.expected = request.expected;
  framed.group = request.group.value();
  if (const ScanRequest* const scan = request.scan.get()) {
    framed.without_values = scan->keys_only;
    framed.key = scan->from;
    framed.prefix = scan->prefix;
    framed.slot = scan->slot;
    framed.max_keys = scan->max_keys;
    framed.max_bytes = scan->max_bytes;
  }
  return framed;
}

std::shared_ptr<ScanPage> PageOf(const FramedPage& framed) {
  auto page = std::make_shared<ScanPage>();
  page->entries.reserve(framed.entries.size());
  for (const FramedPage::Entry& entry : framed.entries) {
    page->entries.push_back(
        {std::string(entry.key), std::string(entry.value), entry.version});
  }
  page->more = framed.more;
  if (!page->more) return page;
  page->next_slot = framed.next_slot;
  page->next_from = std::string(framed.next_from);
  return page->NextCanBegin() ? page : nullptr;
}

void FillAnswer(const FramedResult& result, Answer* answer) {
  answer->tag = result.tag;
  if (result.code != 0) {
    answer->code = RefusalCode(result.code);
    answer->message = std::string(result.message);
    answer->leader = std::string(result.leader);
    answer->map_epoch = result.map_epoch;
    answer->settled = result.settled;
    return;
  }
  answer->found = result.found;
  answer->swapped = result.swapped;
  answer->version = result.version;
  answer->session = result.session;
  answer->value = std::string(result.value);
  if (result.page) answer->page = PageOf(*result.page);
}

}  // namespace

void EncodeOperations(const std::vector<Outgoing>& batch, Instant now,
                      std::string* payload, uint32_t server_level) {
  payload->clear();
  kv::AppendVarint(payload, batch.size());
  for (const Outgoing& out : batch)
    AppendFramed(Framed(out, now, server_level), payload);
}

bool DecodeAnswers(absl::string_view payload, std::vector<Answer>* answers) {
  kv::Reader in(payload);
  const size_t before = answers->size();
  uint64_t count = 0;
  bool good = in.Varint(&count);
  if (before == 0) answers->reserve(std::min(count, kMaxBatchOperations));
  for (; good && count > 0; --count) {
    FramedResult result;
    good = ReadFramed(&in, &result);
    if (good) FillAnswer(result, &answers->emplace_back());
  }
  if (good && in.done()) return true;
  answers->resize(before);
  return false;
}

}  // namespace kv739::client

#include "kv/net/operation_frames.h"

namespace kv739 {
namespace {

// Flags of an operation.
constexpr uint8_t kStaleFlag = 1;
constexpr uint8_t kWithoutValuesFlag = 2;
constexpr uint8_t kAskersSessionFlag = 4;
// Flags of a result.
constexpr uint8_t kFoundFlag = 1;
constexpr uint8_t kSwappedFlag = 2;
constexpr uint8_t kPageFlag = 4;
constexpr uint8_t kSettledFlag = 8;

bool ReadVarint32(kv::Reader* in, uint32_t* out) {
  uint64_t number = 0;
  if (!in->Varint(&number) || number > UINT32_MAX) return false;
  *out = static_cast<uint32_t>(number);
  return true;
}

void AppendPage(const FramedPage& page, std::string* out) {
  kv::AppendVarint(out, page.entries.size());
  for (const FramedPage::Entry& entry : page.entries) {
    kv::AppendBytes(out, entry.key);
    kv::AppendBytes(out, entry.value);
    kv::AppendFixed64(out, entry.version);
  }
  out->push_back(page.more ? 1 : 0);
  kv::AppendVarint(out, page.next_slot);
  kv::AppendBytes(out, page.next_from);
}

bool ReadPage(kv::Reader* in, FramedPage* page) {
  constexpr size_t kSmallestEntry = 10;
  uint64_t count = 0;
  if (!in->Varint(&count) || count > in->rest().size() / kSmallestEntry) {
    return false;
  }
  page->entries.resize(count);
  for (FramedPage::Entry& entry : page->entries) {
    if (!in->Bytes(&entry.key) || !in->Bytes(&entry.value) ||
        !in->Fixed64(&entry.version)) {
      return false;
    }
  }
  uint8_t more = 0;
  if (!in->Byte(&more) || more > 1) return false;
  page->more = more == 1;
  return ReadVarint32(in, &page->next_slot) && in->Bytes(&page->next_from);
}

}  // namespace

void AppendFramed(const FramedOperation& operation, std::string* out) {
  using Kind = FramedOperation::Kind;
  out->push_back(static_cast<char>(operation.kind));
  out->push_back(
      static_cast<char>((operation.stale ? kStaleFlag : 0) |
                        (operation.without_values ? kWithoutValuesFlag : 0) |
                        (operation.askers_session ? kAskersSessionFlag : 0)));
  kv::AppendVarint(out, operation.tag);
  kv::AppendVarint(out, operation.timeout_ms);
  kv::AppendBytes(out, operation.asker);
  kv::AppendBytes(out, operation.key);
  if (operation.kind == Kind::kOpenSession) {
    kv::AppendVarint(out, operation.group);
  } else if (operation.kind == Kind::kScan) {
    kv::AppendBytes(out, operation.prefix);
    kv::AppendVarint(out, operation.slot);
    kv::AppendVarint(out, operation.max_keys);
    kv::AppendVarint(out, operation.max_bytes);
  } else if (operation.kind != Kind::kGet) {
    kv::AppendBytes(out, operation.value);
    kv::AppendVarint(out, operation.session);
    kv::AppendVarint(out, operation.sequence);
    kv::AppendVarint(out, operation.floor);
    kv::AppendVarint(out, operation.expected);
  }
}

bool ReadFramed(kv::Reader* in, FramedOperation* out) {
  using Kind = FramedOperation::Kind;
  uint8_t kind = 0;
  uint8_t flags = 0;
  if (!in->Byte(&kind) || !in->Byte(&flags) ||
      flags > (kStaleFlag | kWithoutValuesFlag | kAskersSessionFlag) ||
      !in->Varint(&out->tag) || !ReadVarint32(in, &out->timeout_ms) ||
      !in->Bytes(&out->asker) || !in->Bytes(&out->key)) {
    return false;
  }
  out->kind = static_cast<Kind>(kind);
  out->stale = (flags & kStaleFlag) != 0;
  out->without_values = (flags & kWithoutValuesFlag) != 0;
  out->askers_session = (flags & kAskersSessionFlag) != 0;
  switch (out->kind) {
    case Kind::kGet:
      return true;
    case Kind::kOpenSession:
      return in->Varint(&out->group);
    case Kind::kScan:
      return in->Bytes(&out->prefix) && ReadVarint32(in, &out->slot) &&
             ReadVarint32(in, &out->max_keys) &&
             ReadVarint32(in, &out->max_bytes);
    case Kind::kPut:
    case Kind::kDelete:
    case Kind::kAppend:
    case Kind::kCompareAndSwap:
    case Kind::kCompareAndDelete:
      return in->Bytes(&out->value) && in->Varint(&out->session) &&
             in->Varint(&out->sequence) && in->Varint(&out->floor) &&
             in->Varint(&out->expected);
  }
  return false;
}

void AppendFramed(const FramedResult& result, std::string* out) {
  out->push_back(static_cast<char>(result.code));
  out->push_back(static_cast<char>(
      (result.found ? kFoundFlag : 0) | (result.swapped ? kSwappedFlag : 0) |
      (result.page ? kPageFlag : 0) | (result.settled ? kSettledFlag : 0)));
  kv::AppendVarint(out, result.tag);
  if (result.code != 0) {
    kv::AppendBytes(out, result.message);
    kv::AppendBytes(out, result.leader);
    kv::AppendVarint(out, result.map_epoch);
  } else if (result.page) {
    AppendPage(*result.page, out);
  } else {
    kv::AppendFixed64(out, result.version);
    kv::AppendVarint(out, result.session);
    kv::AppendBytes(out, result.value);
  }
}

bool ReadFramed(kv::Reader* in, FramedResult* out) {
  uint8_t flags = 0;
  if (!in->Byte(&out->code) || !in->Byte(&flags) || !in->Varint(&out->tag)) {
    return false;
  }
  out->found = (flags & kFoundFlag) != 0;
  out->swapped = (flags & kSwappedFlag) != 0;
  out->settled = (flags & kSettledFlag) != 0;
  if (out->code != 0) {
    return in->Bytes(&out->message) && in->Bytes(&out->leader) &&
           in->Varint(&out->map_epoch);
  }
  if ((flags & kPageFlag) != 0) return ReadPage(in, &out->page.emplace());
  return in->Fixed64(&out->version) && in->Varint(&out->session) &&
         in->Bytes(&out->value);
}

}  // namespace kv739

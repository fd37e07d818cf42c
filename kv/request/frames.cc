#include "kv/request/frames.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "absl/functional/function_ref.h"
#include "kv/request/transaction.h"
#include "raft/probe.h"

namespace kv739::kv {
namespace {

// Flags of a request.
constexpr uint8_t kStaleFlag = 1;
constexpr uint8_t kWithoutValuesFlag = 2;  // a scan of keys; Takes::kNothing
constexpr uint8_t kRequesterSessionFlag = 4;
constexpr uint8_t kCountFlag = 4;  // of a range, which has no session
// A scan of one slot, a request for one group, or Takes::kText.
constexpr uint8_t kNarrowFlag = 8;
constexpr uint8_t kWitnessesFlag = 8;  // of a get
constexpr uint8_t kRestoreFlag = 16;
constexpr uint8_t kAtLeastFlag = 32;
constexpr uint8_t kReverseFlag = 64;  // of a range
constexpr uint8_t kTurnFlag = 64;     // of a transaction
constexpr uint8_t kExtensionFlag = 128;
// Flags of a result.
constexpr uint8_t kFoundFlag = 1;  // with kSequenceRefused: the session is full
constexpr uint8_t kSwappedFlag = 2;
constexpr uint8_t kPageFlag = 4;
constexpr uint8_t kSettledFlag = 8;
constexpr uint8_t kDetailsFlag = 16;
constexpr uint8_t kReadFloorFlag = 32;  // only for session reads
constexpr uint8_t kRangeFlag = 64;
constexpr uint8_t kTypesFlag = 128;
// Beside the code of a result: a condition follows its tag.
constexpr uint8_t kConditionFlag = 128;
// Of a page.
constexpr uint8_t kMoreFlag = 1;
constexpr uint8_t kSeeksFlag = 2;
// Beside the method of a range: a count follows its slots.
constexpr uint8_t kCountedFlag = 128;

bool ReadVarint32(Reader* in, uint32_t* out) {
  uint64_t number = 0;
  if (!in->Varint(&number) || number > UINT32_MAX) return false;
  *out = static_cast<uint32_t>(number);
  return true;
}

bool ReadString(Reader* in, std::string* out) {
  absl::string_view bytes;
  if (!in->Bytes(&bytes)) return false;
  out->assign(bytes.data(), bytes.size());
  return true;
}

bool ReadPayload(Reader* in, Request* request) {
  absl::string_view bytes;
  if (!in->Bytes(&bytes)) return false;
  request->SetPayload(bytes);
  return true;
}

bool ReadExtension(Reader* in, Request* request) {
  Extension extension;
  if (!ReadFields(in, &extension) ||
      (extension.IsOfPieces() && !in->Varint(&extension.pieces))) {
    return false;
  }
  request->extension = Extend(extension);
  return true;
}

bool ReadTurn(Reader* in, Request* request) {
  return request->IsTransaction() &&
         in->Enum(Extension::Reserve::kRelease, &request->turn) &&
         request->TakesTurn() && in->Fixed64(&request->holder);
}

bool ReadAction(Reader* in, Request* request) {
  uint8_t steps = 0;
  uint8_t number = 0;
  if (!in->Byte(&steps) || steps != 1 || !in->Byte(&number)) return false;
  const std::optional<Action> action = ActionFromWire(number);
  if (action) request->action = *action;
  return action && request->options.ReadFrom(in) &&
         (!request->InView() || in->Varint(&request->group));
}

bool ReadScan(uint8_t flags, Reader* in, Request* request) {
  ScanRequest& scan = *(request->scan = std::make_shared<ScanRequest>());
  scan.from.swap(request->key);
  scan.keys_only = (flags & kWithoutValuesFlag) != 0;
  scan.one_slot = (flags & kNarrowFlag) != 0;
  return ReadString(in, &scan.prefix) && ReadVarint32(in, &scan.slot) &&
         ReadVarint32(in, &scan.max_keys) && ReadVarint32(in, &scan.max_bytes);
}

bool ReadRange(uint8_t flags, Reader* in, Request* request) {
  ScanRequest& range = *(request->scan = std::make_shared<ScanRequest>());
  range.from.swap(request->key);
  range.keys_only = (flags & kWithoutValuesFlag) != 0;
  range.reverse = (flags & kReverseFlag) != 0;
  range.counts = (flags & kCountFlag) != 0 && !range.reverse;
  request->to_group = (flags & kNarrowFlag) != 0;
  return ReadString(in, &range.to) && ReadVarint32(in, &range.max_keys) &&
         ReadVarint32(in, &range.max_bytes) &&
         (!request->to_group || in->Varint(&request->group));
}

void AppendRange(const Request& request, std::string* out) {
  AppendBytes(out, request.scan->to);
  AppendVarint(out, request.scan->max_keys);
  AppendVarint(out, request.scan->max_bytes);
  if (request.to_group) AppendVarint(out, request.group.value());
}

bool ReadForGroup(uint8_t flags, Reader* in, Request* request) {
  request->to_group = (flags & kNarrowFlag) != 0;
  return ReadPayload(in, request) && ReadVarint32(in, &request->wait_ms) &&
         (!request->to_group || in->Varint(&request->group));
}

void AppendPage(const ScanPage& page, std::string* out) {
  out->reserve(out->size() + page.bytes);
  AppendVarint(out, page.entries.size());
  for (const ScanPage::Entry& entry : page.entries) {
    AppendBytes(out, entry.key);
    AppendBytes(out, entry.value);
    AppendFixed64(out, entry.version);
  }
  out->push_back(static_cast<char>((page.more ? kMoreFlag : 0) |
                                   (page.sends_seeks ? kSeeksFlag : 0)));
  if (page.sends_seeks) AppendVarint(out, page.seeks);
  AppendVarint(out, page.next_slot);
  AppendBytes(out, page.next_from);
}

void AppendPageDetails(const ScanPage& page, std::string* out) {
  AppendVarint(out, page.group.value());
  AppendFixed64(out, page.serial);
  for (const ScanPage::Entry& entry : page.entries) {
    AppendVarint(out, entry.expiry);
    if (entry.expiry != 0) AppendVarint(out, entry.ttl_ms);
  }
}

bool ReadPageDetails(Reader* in, ScanPage* page) {
  if (!in->Varint(&page->group) || !in->Fixed64(&page->serial)) return false;
  for (ScanPage::Entry& entry : page->entries) {
    if (!in->Varint(&entry.expiry)) return false;
    if (entry.expiry != 0 && !in->Varint(&entry.ttl_ms)) return false;
  }
  return true;
}

bool ReadPage(Reader* in, ScanPage* page) {
  constexpr size_t kSmallestEntry = 10;
  uint64_t count = 0;
  if (!in->Varint(&count) || count > in->rest().size() / kSmallestEntry) {
    return false;
  }
  page->entries.resize(count);
  for (ScanPage::Entry& entry : page->entries) {
    if (!ReadString(in, &entry.key) || !ReadString(in, &entry.value) ||
        !in->Fixed64(&entry.version)) {
      return false;
    }
    page->bytes += entry.key.size() + entry.value.size();
  }
  uint8_t flags = 0;
  if (!in->Byte(&flags) || flags > (kMoreFlag | kSeeksFlag) ||
      ((flags & kSeeksFlag) != 0 && !ReadVarint32(in, &page->seeks)) ||
      !ReadVarint32(in, &page->next_slot) ||
      !ReadString(in, &page->next_from)) {
    return false;
  }
  page->sends_seeks = (flags & kSeeksFlag) != 0;
  page->more = (flags & kMoreFlag) != 0;
  if (!page->more) {
    page->next_slot = kSlotCount;
    page->next_from.clear();
  }
  return true;
}

void AppendRangeDetails(const ScanPage& page, std::string* out) {
  out->push_back(static_cast<char>(static_cast<uint8_t>(*page.method) |
                                   (page.count ? kCountedFlag : 0)));
  AppendBytes(out, page.served_slots);
  if (page.count) AppendVarint(out, *page.count);
}

bool ReadRangeDetails(Reader* in, ScanPage* page) {
  uint8_t method = 0;
  if (!in->Byte(&method)) return false;
  page->method = static_cast<RangeMethod>(method & ~kCountedFlag);
  return page->method <= RangeMethod::kLast &&
         ReadString(in, &page->served_slots) &&
         ((method & kCountedFlag) == 0 || in->Varint(&page->count.emplace()));
}

bool HasTypes(const Result& result) {
  const auto typed = [](const auto& one) {
    return one.type != ValueType::kBytes;
  };
  return result.page ? std::ranges::any_of(result.page->entries, typed)
                     : typed(result);
}

void AppendTypes(const Result& result, std::string* out) {
  const auto append = [&](const Item& item) {
    out->push_back(static_cast<char>(item.type));
  };
  if (!result.page) return append(result);
  for (const ScanPage::Entry& entry : result.page->entries) append(entry);
}

bool ReadTypes(Reader* in, Result* result) {
  const auto read = [in](auto& one) {
    return in->Enum(ValueType::kLast, &one.type);
  };
  return result->page ? std::ranges::all_of(result->page->entries, read)
                      : read(*result);
}

}  // namespace

void AppendRequest(const Request& request, const Attempt& attempt,
                   std::string* out) {
  const ScanRequest* const scan = request.scan.get();
  out->push_back(1);  // the number of steps
  out->push_back(static_cast<char>(request.action));
  request.options.AppendTo(out);
  if (request.InView()) AppendVarint(out, request.group.value());
  const bool without_values =
      scan != nullptr ? scan->keys_only : request.takes == Takes::kNothing;
  const bool extended = request.extension != nullptr;
  const bool narrow =
      request.to_group ||
      (scan != nullptr ? scan->one_slot : request.takes == Takes::kText);
  out->push_back(static_cast<char>(
      (request.stale ? kStaleFlag : 0) | (narrow ? kNarrowFlag : 0) |
      (without_values ? kWithoutValuesFlag : 0) |
      (request.restore != 0 ? kRestoreFlag : 0) |
      (request.at_least ? kAtLeastFlag : 0) | (extended ? kExtensionFlag : 0) |
      (scan != nullptr && scan->reverse ? kReverseFlag : 0) |
      (scan != nullptr && scan->counts ? kCountFlag : 0) |
      (request.TakesTurn() ? kTurnFlag : 0) |
      (attempt.has_witnesses ? kWitnessesFlag : 0) |
      (attempt.requester_session ? kRequesterSessionFlag : 0)));
  if (request.restore != 0) AppendVarint(out, request.restore);
  if (request.at_least) AppendFixed64(out, *request.at_least);
  if (extended) AppendFields(*request.extension, out);
  if (extended && request.IsOfPieces()) {
    AppendVarint(out, request.extension->pieces);
  }
  if (request.TakesTurn()) {
    out->push_back(static_cast<char>(request.turn));
    AppendFixed64(out, request.holder);
  }
  AppendVarint(out, attempt.tag);
  AppendVarint(out, attempt.timeout_ms);
  AppendBytes(out, attempt.requester);
  AppendBytes(out, scan != nullptr ? scan->from : request.key);
  if (request.action == Action::kOpenSession) {
    AppendVarint(out, request.group.value());
  } else if (request.IsRange()) {
    AppendRange(request, out);
  } else if (scan != nullptr) {
    AppendBytes(out, scan->prefix);
    AppendVarint(out, scan->slot);
    AppendVarint(out, scan->max_keys);
    AppendVarint(out, scan->max_bytes);
  } else if (request.IsWrite()) {
    AppendBytes(out, attempt.settles ? "" : request.payload());
    AppendVarint(out, attempt.session);
    AppendVarint(out, attempt.sequence);
    AppendVarint(out, attempt.floor);
  } else if (request.TakesBody() || request.action == Action::kTerms) {
    AppendBytes(out, request.payload());
    if (!request.IsForGroup()) return;
    AppendVarint(out, request.wait_ms);
    if (request.to_group) AppendVarint(out, request.group.value());
  }
}

bool ReadRequest(Reader* in, Request* request, Attempt* attempt) {
  uint8_t flags = 0;
  if (!ReadAction(in, request) || !in->Byte(&flags) ||
      ((flags & kRestoreFlag) != 0 &&
       (!in->Varint(&request->restore) || request->restore == 0)) ||
      ((flags & kAtLeastFlag) != 0 &&
       !in->Fixed64(&request->at_least.emplace())) ||
      ((flags & kExtensionFlag) != 0 && !ReadExtension(in, request)) ||
      ((flags & kTurnFlag) != 0 && !request->IsRange() &&
       !ReadTurn(in, request)) ||
      !in->Varint(&attempt->tag) || !ReadVarint32(in, &attempt->timeout_ms) ||
      !in->Bytes(&attempt->requester) || !ReadString(in, &request->key)) {
    return false;
  }
  attempt->requester_session =
      (flags & kRequesterSessionFlag) != 0 && !request->IsRange();
  if (request->action == Action::kOpenSession) {
    uint64_t group = 0;
    if (!in->Varint(&group)) return false;
    request->key.clear();
    request->group = raft::GroupId(group);
    return true;
  }
  request->stale = (flags & kStaleFlag) != 0;
  if (request->IsScan()) return ReadScan(flags, in, request);
  if (request->IsRange()) return ReadRange(flags, in, request);
  if (request->IsForGroup()) return ReadForGroup(flags, in, request);
  if (request->action == Action::kGet) {
    attempt->has_witnesses = (flags & kWitnessesFlag) != 0;
    request->has_witnesses = attempt->has_witnesses;
    return true;
  }
  if (!request->IsWrite()) return ReadPayload(in, request);
  if (!ReadPayload(in, request) || !in->Varint(&attempt->session) ||
      !in->Varint(&attempt->sequence) || !in->Varint(&attempt->floor)) {
    return false;
  }
  if ((flags & (kWithoutValuesFlag | kNarrowFlag)) != 0) {
    request->takes =
        (flags & kNarrowFlag) != 0 ? Takes::kText : Takes::kNothing;
  }
  request->session = attempt->session;
  request->sequence = attempt->sequence;
  request->floor = attempt->floor;
  return true;
}

namespace {

// `append_value` appends `result.value` with its length.
void EncodeResult(const Result& result, std::string* out,
                  absl::FunctionRef<void()> append_value) {
  const bool details = result.ok() ? result.page || result.expiry != 0
                                   : result.subcode != Subcode::kNone;
  const bool range = result.page && result.page->method;
  const bool found = result.code == Code::kSequenceRefused
                         ? result.subcode == Subcode::kSessionFull
                         : result.found;
  const bool types = result.ok() && HasTypes(result);
  out->push_back(
      static_cast<char>((result.ok() ? 0 : Describe(result.code).wire) |
                        (result.condition != nullptr ? kConditionFlag : 0)));
  out->push_back(static_cast<char>(
      (found ? kFoundFlag : 0) | (result.swapped ? kSwappedFlag : 0) |
      (result.page ? kPageFlag : 0) | (result.settled ? kSettledFlag : 0) |
      (details ? kDetailsFlag : 0) | (range ? kRangeFlag : 0) |
      (result.read_floor != 0 ? kReadFloorFlag : 0) |
      (types ? kTypesFlag : 0)));
  AppendVarint(out, result.tag);
  if (result.condition != nullptr) AppendBytes(out, *result.condition);
  if (!result.ok()) {
    AppendBytes(out, result.message);
    AppendBytes(out, result.leader);
    AppendVarint(out, result.map_epoch);
    if (details) out->push_back(static_cast<char>(result.subcode));
  } else if (result.page) {
    AppendPage(*result.page, out);
    if (details) AppendPageDetails(*result.page, out);
    if (range) AppendRangeDetails(*result.page, out);
  } else {
    const auto& [value, version, ttl_ms, expiry, type] = result.item();
    AppendFixed64(out, version);
    AppendVarint(out, result.session);
    if (result.transaction != nullptr) {
      AppendBytes(out, EncodeTransactionAnswer(*result.transaction));
    } else {
      append_value();
    }
    if (result.read_floor != 0) AppendFixed64(out, result.read_floor);
    if (details) {
      AppendVarint(out, expiry);
      AppendVarint(out, ttl_ms);
    }
  }
  if (types) AppendTypes(result, out);
}

}  // namespace

void AppendResult(const Result& result, std::string* out) {
  EncodeResult(result, out, [&] { AppendBytes(out, result.value); });
}

void SpliceResult(Result* result, SplicedBytes* out) {
  EncodeResult(*result, out->own(), [&] {
    std::string& value = result->value;
    if (value.size() < kLargeValueBytes) return AppendBytes(out->own(), value);
    KV739_PROBE(kv_frame_shares_a_large_result);
    AppendVarint(out->own(), value.size());
    out->AppendShared(std::make_shared<const std::string>(std::move(value)));
  });
}

bool ReadResult(Reader* in, Result* result) {
  uint8_t code = 0;
  uint8_t flags = 0;
  if (!in->Byte(&code) || !in->Byte(&flags) || !in->Varint(&result->tag)) {
    return false;
  }
  if ((code & kConditionFlag) != 0) {
    absl::string_view condition;
    if (!in->Bytes(&condition)) return false;
    result->condition = std::make_shared<const std::string>(condition);
    code &= ~kConditionFlag;
  }
  const bool details = (flags & kDetailsFlag) != 0;
  if (code != 0) {
    result->code = CodeFromWire(code);
    result->settled = (flags & kSettledFlag) != 0;
    if (result->code == Code::kSequenceRefused && (flags & kFoundFlag) != 0) {
      result->subcode = Subcode::kSessionFull;
    }
    return ReadString(in, &result->message) &&
           ReadString(in, &result->leader) && in->Varint(&result->map_epoch) &&
           (!details || in->Byte(reinterpret_cast<uint8_t*>(&result->subcode)));
  }
  result->found = (flags & kFoundFlag) != 0;
  result->swapped = (flags & kSwappedFlag) != 0;
  const bool types = (flags & kTypesFlag) != 0;
  if ((flags & kPageFlag) != 0) {
    result->page = std::make_shared<ScanPage>();
    return ReadPage(in, result->page.get()) &&
           (!details || ReadPageDetails(in, result->page.get())) &&
           ((flags & kRangeFlag) == 0 ||
            ReadRangeDetails(in, result->page.get())) &&
           (!types || ReadTypes(in, result));
  }
  return in->Fixed64(&result->version) && in->Varint(&result->session) &&
         ReadString(in, &result->value) &&
         ((flags & kReadFloorFlag) == 0 || in->Fixed64(&result->read_floor)) &&
         (!details ||
          (in->Varint(&result->expiry) && in->Varint(&result->ttl_ms))) &&
         (!types || ReadTypes(in, result));
}

}  // namespace kv739::kv

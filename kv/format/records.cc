#include "kv/format/records.h"

#include <xxhash.h>

#include <limits>

#include "absl/strings/str_cat.h"
#include "kv/base/coding.h"
#include "kv/format/control.h"

namespace kv739::kv {
namespace {

using raft::GroupId;

constexpr uint8_t kMetaName = 1;
constexpr uint8_t kConfigurationName = 2;
constexpr uint8_t kDirectoryName = 3;
constexpr uint8_t kSlotTableName = 4;

constexpr uint8_t kMetaFormat = 1;
constexpr uint8_t kChangeRecordFormat = 1;

constexpr uint8_t kExistedFlag = 0x80;  // beside the code of an answer
constexpr uint8_t kFingerprintFlag = 0x40;

std::string MetaSpaceKey(GroupId group, uint8_t name) {
  std::string key = SpaceBegin(group, Space::kMeta);
  key.push_back(static_cast<char>(name));
  return key;
}

std::string SessionSpaceKey(GroupId group, SessionId session,
                            SessionRecordKey::Kind kind) {
  std::string key = SpaceBegin(group, Space::kSession);
  AppendBigEndian64(&key, session);
  key.push_back(static_cast<char>(kind));
  return key;
}

}  // namespace

std::string GroupBegin(GroupId group) {
  std::string key;
  key.reserve(32);
  AppendBigEndian64(&key, group.value());
  return key;
}

std::string SpaceBegin(GroupId group, Space space) {
  std::string key = GroupBegin(group);
  key.push_back(static_cast<char>(space));
  return key;
}

std::string SlotBegin(GroupId group, uint32_t slot) {
  std::string key = SpaceBegin(group, Space::kData);
  AppendBigEndian16(&key, static_cast<uint16_t>(slot));
  return key;
}

std::string MetaKey(GroupId group) { return MetaSpaceKey(group, kMetaName); }

std::string ConfigurationKey(GroupId group) {
  return MetaSpaceKey(group, kConfigurationName);
}

std::string DirectoryKey(GroupId group) {
  return MetaSpaceKey(group, kDirectoryName);
}

std::string SlotTableKey(GroupId group) {
  return MetaSpaceKey(group, kSlotTableName);
}

std::string MetaRecordKey(GroupId group, MetaRecord record) {
  return MetaSpaceKey(group, static_cast<uint8_t>(record));
}

std::string NumberedKey(GroupId group, Space space, uint64_t number) {
  std::string key = SpaceBegin(group, space);
  AppendBigEndian64(&key, number);
  return key;
}

bool ParseNumberedKey(absl::string_view whole, uint64_t* number) {
  constexpr size_t kBefore = 8 + 1;  // group, space
  Reader in(absl::ClippedSubstr(whole, kBefore));
  return in.BigEndian64(number) && in.done();
}

std::string SessionKey(GroupId group, SessionId session) {
  return SessionSpaceKey(group, session, SessionRecordKey::Kind::kSession);
}

std::string BlockKey(GroupId group, SessionId session, uint64_t block) {
  std::string key =
      SessionSpaceKey(group, session, SessionRecordKey::Kind::kBlock);
  AppendBigEndian64(&key, block);
  return key;
}

std::string OldValueKey(GroupId group, SessionId session, Sequence sequence) {
  std::string key =
      SessionSpaceKey(group, session, SessionRecordKey::Kind::kOldValue);
  AppendBigEndian64(&key, sequence);
  return key;
}

std::string ChangeKey(GroupId group, uint64_t move, Version version) {
  std::string key = SpaceBegin(group, Space::kChanges);
  AppendBigEndian64(&key, move);
  AppendBigEndian64(&key, version);
  return key;
}

void SetDataKey(GroupId group, SlotFunction function, absl::string_view key,
                std::string* out) {
  out->clear();
  AppendBigEndian64(out, group.value());
  out->push_back(static_cast<char>(Space::kData));
  AppendBigEndian16(out, SlotOf(function, key));
  out->append(key.data(), key.size());
}

bool ParseSessionKey(absl::string_view key, SessionRecordKey* out) {
  Reader in(key);
  uint64_t group = 0;
  uint8_t space = 0;
  uint8_t kind = 0;
  if (!in.BigEndian64(&group) || !in.Byte(&space) ||
      space != static_cast<uint8_t>(Space::kSession) ||
      !in.BigEndian64(&out->session) || !in.Byte(&kind) || kind > 2) {
    return false;
  }
  out->kind = static_cast<SessionRecordKey::Kind>(kind);
  out->number = 0;
  if (out->kind != SessionRecordKey::Kind::kSession &&
      !in.BigEndian64(&out->number)) {
    return false;
  }
  return in.done();
}

bool ParseGroup(absl::string_view key, GroupId* out) {
  Reader in(key);
  uint64_t group = 0;
  if (!in.BigEndian64(&group)) return false;
  *out = GroupId(group);
  return true;
}

bool ParseDataKey(absl::string_view whole, uint32_t* slot,
                  absl::string_view* key) {
  constexpr size_t kBefore = 8 + 1 + 2;  // group, space, slot
  if (whole.size() < kBefore || whole[8] != static_cast<char>(Space::kData)) {
    return false;
  }
  *slot = static_cast<uint32_t>(static_cast<uint8_t>(whole[9])) << 8 |
          static_cast<uint8_t>(whole[10]);
  *key = whole.substr(kBefore);
  return true;
}

bool IsReadByKey(absl::string_view key) {
  constexpr size_t kSpaceAt = 8;
  if (key.size() <= kSpaceAt) return true;
  const auto space = static_cast<Space>(key[kSpaceAt]);
  return space < Space::kChanges || space > Space::kSortedKeys;
}

bool ParseChangeKey(absl::string_view whole, uint64_t* move, Version* version) {
  Reader in(whole);
  uint64_t group = 0;
  uint8_t space = 0;
  return in.BigEndian64(&group) && in.Byte(&space) &&
         space == static_cast<uint8_t>(Space::kChanges) &&
         in.BigEndian64(move) && in.BigEndian64(version) && in.done();
}

std::string EncodeChangeRecord(absl::string_view key) {
  std::string out;
  out.reserve(1 + key.size());
  out.push_back(static_cast<char>(kChangeRecordFormat));
  out.append(key.data(), key.size());
  return out;
}

bool DecodeChangeRecord(absl::string_view bytes, absl::string_view* key) {
  if (bytes.empty() || bytes[0] != static_cast<char>(kChangeRecordFormat)) {
    return false;
  }
  *key = bytes.substr(1);
  return true;
}

std::string EncodeMeta(const Meta& meta) {
  std::string out;
  out.reserve(1 + 4 * 8);
  out.push_back(static_cast<char>(kMetaFormat));
  AppendFixed64(&out, meta.applied.term.value());
  AppendFixed64(&out, meta.applied.index.value());
  AppendFixed64(&out, meta.last_version);
  AppendFixed64(&out, meta.sessions_opened);
  return out;
}

bool DecodeMeta(absl::string_view bytes, Meta* out) {
  Reader in(bytes);
  uint8_t format = 0;
  return in.Byte(&format) && format == kMetaFormat &&
         in.Fixed64(&out->applied.term) && in.Fixed64(&out->applied.index) &&
         in.Fixed64(&out->last_version) && in.Fixed64(&out->sessions_opened) &&
         in.done();
}

std::string EncodeNumberPair(NumberPair numbers) {
  std::string out(1, static_cast<char>(kMetaFormat));
  AppendFixed64(&out, numbers.first);
  AppendFixed64(&out, numbers.second);
  return out;
}

bool DecodeNumberPair(absl::string_view bytes, NumberPair* out) {
  Reader in(bytes);
  uint8_t format = 0;
  return in.Byte(&format) && format == kMetaFormat && in.Fixed64(&out->first) &&
         in.Fixed64(&out->second) && in.done();
}

constexpr char kUndecodablePayload[] = "kv739/undecodable";

absl::Status UndecodableError(absl::string_view message) {
  absl::Status status = absl::DataLossError(message);
  status.SetPayload(kUndecodablePayload, absl::Cord());
  return status;
}

bool IsUndecodable(const absl::Status& status) {
  return status.GetPayload(kUndecodablePayload).has_value();
}

absl::Status Damaged(GroupId group, absl::string_view what) {
  return UndecodableError(
      absl::StrCat("group ", group.value(), ": corrupt or malformed ", what));
}

absl::StatusOr<Meta> ReadMeta(GroupId group, const absl::StatusOr<bool>& found,
                              const std::string& record) {
  if (!found.ok()) return found.status();
  if (!*found) {
    return absl::NotFoundError(
        absl::StrCat("group ", group.value(), " is not in this store"));
  }
  Meta meta;
  if (!DecodeMeta(record, &meta)) return Damaged(group, "meta record");
  return meta;
}

uint64_t FingerprintOf(const Command& write) {
  // A retry may take either path, depending on where the slots are by then.
  if (write.op == Op::kTransaction || write.op == Op::kRestoreKeys) {
    return DigestOfTransaction(write.value);
  }
  // A transaction can have the same bytes, but has another kind of answer.
  if (write.op == Op::kWriteBatch) return ~DigestOfTransaction(write.value) | 1;
  if (write.op == Op::kDecide) return DigestInDecide(write.value);
  auto kind = static_cast<uint64_t>(write.op == Op::kSet ? Op::kPut : write.op);
  if (write.op == Op::kStep || write.op == Op::kTimedStep) {
    kind += static_cast<uint64_t>(write.action) << 8;
  }
  return (XXH3_64bits(write.key.data(), write.key.size()) + 2 * kind) | 1;
}

void AppendAnswer(const Answer& answer, std::string* out) {
  AppendVarint(out, answer.sequence);
  out->push_back(static_cast<char>(
      static_cast<uint8_t>(answer.code) | (answer.existed ? kExistedFlag : 0) |
      (answer.fingerprint != 0 ? kFingerprintFlag : 0)));
  if (answer.fingerprint != 0) AppendFixed64(out, answer.fingerprint);
  AppendFixed64(out, answer.version);
  AppendVarint(out, answer.old_size);
  if (!answer.large()) *out += answer.old_value;
}

bool ReadAnswer(Reader* in, Answer* out) {
  uint8_t code = 0;
  uint64_t size = 0;
  out->fingerprint = 0;
  if (!in->Varint(&out->sequence) || !in->Byte(&code) ||
      ((code & kFingerprintFlag) != 0 &&
       (!in->Fixed64(&out->fingerprint) || out->fingerprint == 0)) ||
      !in->Fixed64(&out->version) || !in->Varint(&size) ||
      size > std::numeric_limits<uint32_t>::max()) {
    return false;
  }
  out->existed = (code & kExistedFlag) != 0;
  out->code = static_cast<ApplyCode>(code & ~(kExistedFlag | kFingerprintFlag));
  out->old_size = static_cast<uint32_t>(size);
  out->old_value.clear();
  if (out->large()) return true;
  absl::string_view rest = in->rest();
  if (rest.size() < size) return false;
  out->old_value.assign(rest.data(), size);
  *in = Reader(rest.substr(size));
  return true;
}

}  // namespace kv739::kv

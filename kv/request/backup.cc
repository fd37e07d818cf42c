#include "kv/request/backup.h"

#include <xxhash.h>

#include <array>
#include <functional>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "kv/base/fields.h"

namespace kv739::kv {
namespace {

struct BackupRequestCheck {
  bool operator()(const HoldFeed& hold) const {
    return CheckBackupName(hold.info.name).ok() &&
           hold.info.prefix.size() <= kMaxKeyBytes &&
           hold.info.holder.size() <= kMaxBackupHolderBytes &&
           hold.lease_ms <= kMaxBackupLifetimeMs &&
           hold.lifetime_ms <= kMaxBackupLifetimeMs;
  }
  bool operator()(const CutRound& cut) const {
    if (cut.pause_ms > kMaxPauseMs) return false;
    if (!cut.checksum) return true;
    const std::vector<Slot>& slots = cut.checksum->slots;
    return cut.checksum->prefix.size() <= kMaxKeyBytes &&
           absl::c_adjacent_find(slots, std::greater_equal<>()) ==
               slots.end() &&
           (slots.empty() || slots.back() < kSlotCount);
  }
  bool operator()(const MakeCut& cut) const {
    return (*this)(CutRound{.checksum = cut.checksum});
  }
  bool operator()(const RaiseFloor& floor) const {
    return floor.version <= kMaxVersionFloor;
  }
  bool operator()(const RestoreNamespace& restored) const {
    return CheckNamespace(restored.settings).ok();
  }
  template <size_t kNumber>
  bool operator()(const RetiredRequest<kNumber>& /*retired*/) const {
    return false;
  }
  bool operator()(const ChangeStandby& change) const {
    return change.target.size() + change.delay.size() <= kMaxKeyBytes;
  }
  bool operator()(const auto& /*other*/) const { return true; }
};

struct BackupAuditText {
  std::string operator()(const HoldFeed& hold) const {
    if (hold.forget) return absl::StrCat("forget ", hold.info.name);
    // The first request of a run, and its last one.
    if (hold.lease_ms == 0) return absl::StrCat("release ", hold.info.name);
    return hold.saved ? "" : absl::StrCat("subscribe ", hold.info.name);
  }
  std::string operator()(const CutRound& cut) const {
    const bool first = cut.round == CutRound::Round::kPause ||
                       cut.round == CutRound::Round::kAlone;
    return first ? "cut" : "";
  }
  std::string operator()(const MakeCut& /*cut*/) const { return "cut"; }
  std::string operator()(const RaiseFloor& floor) const {
    if (floor.version == 0) return "";
    return absl::StrCat("raise versions to ", floor.version);
  }
  std::string operator()(const ChangeRestore& change) const {
    constexpr std::array<const char*, 4> kVerbs = {"begin", "", "finish",
                                                   "abandon"};
    if (change.step == ChangeRestore::Step::kProgress) return "";
    return absl::StrCat(kVerbs[static_cast<size_t>(change.step)],
                        " the restore of \"", change.restore.prefix, "\" from ",
                        change.restore.source);
  }
  std::string operator()(const ChangeStandby& change) const {
    constexpr std::array kVerbs = {
        "",       "rebuild the standby", "", "", "", "", "promote",
        "demote", "undo the demotion"};
    if (change.step == ChangeStandby::Step::kBegin && !change.all) return "";
    return kVerbs[static_cast<size_t>(change.step)];
  }
  std::string operator()(const RestoreToken& /*token*/) const {
    return "restore a token";
  }
  std::string operator()(const CopyTokens& /*tokens*/) const {
    return "copy the primary's tokens";
  }
  std::string operator()(const RestoreRevocations& /*revocations*/) const {
    return "restore revocations";
  }
  std::string operator()(const RestoreNamespace& restored) const {
    return absl::StrCat("restore the namespace ", restored.settings.name);
  }
  std::string operator()(const AdoptRedisPrefix& /*adopt*/) const {
    return "set the prefix of Redis's databases";
  }
  std::string operator()(const auto& /*other*/) const { return ""; }
};

}  // namespace

void StateChecksum::Add(absl::string_view key, const ItemView& item) {
  const auto& [value, version, ttl_ms, expiry, type] = item;
  const uint64_t content = XXH3_64bits_withSeed(
      value.data(), value.size(),
      XXH3_64bits(key.data(), key.size()) + static_cast<uint64_t>(type));
  std::array<uint8_t, 16> attributes{};
  for (size_t n = 0; n < 8; ++n) {
    attributes[n] = static_cast<uint8_t>(version >> 8 * n);
    attributes[8 + n] = static_cast<uint8_t>(expiry >> 8 * n);
  }
  all.Add(
      {1, XXH3_64bits_withSeed(attributes.data(), attributes.size(), content)});
  if (expiry == 0) persistent.Add({1, content});
}

Request BackupRequestFor(raft::GroupId group, const BackupRequest& request) {
  Request out;
  out.action = Action::kBackup;
  out.SetBody(request);
  out.to_group = true;
  out.group = group;
  return out;
}

std::string EncodeBody(const BackupRequest& request) {
  return EncodeFields(request);
}

std::optional<BackupRequest> DecodeBackupRequest(absl::string_view bytes) {
  std::optional<BackupRequest> request = DecodeFields<BackupRequest>(bytes);
  if (request && !std::visit(BackupRequestCheck(), *request)) request.reset();
  return request;
}

absl::Status CheckBackupName(absl::string_view name) {
  const auto is_allowed = [](char c) {
    return absl::ascii_isalnum(c) || c == '-' || c == '_' || c == '.';
  };
  if (!name.empty() && name.size() <= kMaxBackupNameBytes &&
      absl::c_all_of(name, is_allowed)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrCat("the name of a backup must have 1 to ", kMaxBackupNameBytes,
                   " letters, digits and - _ ."));
}

std::string DescribeForAudit(const BackupRequest& request) {
  return std::visit(BackupAuditText(), request);
}

std::string EncodeBackupAnswer(const BackupAnswer& answer) {
  std::string bytes = EncodeFields(answer);
  if (answer.facts && answer.facts->restore.standby != Standby()) {
    AppendFields(answer.facts->restore.standby, &bytes);
  }
  // These end with the only one that is not empty.
  const bool has_traits = answer.traits != ClusterTraits();
  const bool has_cuts = has_traits || !answer.cuts.empty();
  if (has_cuts || !answer.namespaces.empty())
    AppendFields(answer.namespaces, &bytes);
  if (has_cuts) AppendFields(answer.cuts, &bytes);
  if (has_traits) AppendFields(answer.traits, &bytes);
  return bytes;
}

std::optional<BackupAnswer> DecodeBackupAnswer(absl::string_view bytes) {
  Reader in(bytes);
  BackupAnswer answer;
  if (!ReadFields(&in, &answer)) return std::nullopt;
  if (!in.done() && answer.facts &&
      (!ReadFields(&in, &answer.facts->restore.standby) || !in.done())) {
    return std::nullopt;
  }
  bool valid = true;
  const auto is_filled = [&]<typename Part>(Part* part) {
    valid = valid && ReadFields(&in, part);
    return *part != Part();
  };
  if (!in.done() && !is_filled(&answer.namespaces) &&
      !is_filled(&answer.cuts) && !is_filled(&answer.traits)) {
    return std::nullopt;
  }
  if (!valid || !in.done()) return std::nullopt;
  if (answer.facts && answer.facts->owners.size() != kSlotCount) {
    return std::nullopt;
  }
  return answer;
}

}  // namespace kv739::kv

#include "tests/simulation/checks/sim_backup_checks.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/backup/files/merge.h"
#include "client/backup/files/state_reader.h"
#include "client/backup/files/verify.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

// Empty if they are equal.
std::string FirstDifference(const std::map<std::string, ModelValue>& files,
                            const std::map<std::string, ModelValue>& model) {
  for (const auto* one : {&files, &model}) {
    for (const auto& [key, ignored] : *one) {
      const ModelValue has = files.contains(key) ? files.at(key) : ModelValue();
      const ModelValue due = model.contains(key) ? model.at(key) : ModelValue();
      if (has == due) continue;
      return absl::StrCat(key, " is ", has.Describe(), " instead of ",
                          due.Describe());
    }
  }
  return "";
}

}  // namespace

BackupChecks::BackupChecks(World* world, backup::MemoryStorage* files,
                           const std::optional<backup::EncryptionKey>& key)
    : world_(world), files_(*files), repository_(files, key) {}

void BackupChecks::Fail(const std::string& what) {
  world_->checks().Fail(what);
}

const Model& BackupChecks::model() const {
  return world_->applications()->model();
}

void BackupChecks::ContinueFrom(const BackupChecks& lost) {
  points_.clear();
  history_ = lost.history_;
  all_points_ = lost.all_points_;
  lost_keys_ = lost.AllKeys();
  for (const auto& [group, serial] : lost.trimmable_) {
    trimmable_[group] = std::max(trimmable_[group], serial);
  }
}

std::set<std::string> BackupChecks::AllKeys() const {
  std::set<std::string> keys = lost_keys_;
  for (const auto& [key, history] : other_keys_) keys.insert(key);
  for (std::string& key : model().Keys()) keys.insert(std::move(key));
  return keys;
}

// Since the point, keys may only have expired, and pages have been collected.
void BackupChecks::CheckHasAllWrites(uint64_t number) {
  demotions_[history_.size()] = number;
  for (const auto& [name, point] : points_) {
    if (point.manifest.number != number) continue;
    const std::optional<backup::Chain> chain = LoadWhole(point.manifest);
    if (!chain) return;
    const State now = ModelState(*chain, model().step());
    State saved = ReadState(*chain).value_or(State());
    std::erase_if(saved, [&now](const auto& one) {
      return !now.contains(one.first) &&
             (one.second.expiry != 0 || kv::IsPageKey(one.first));
    });
    if (saved == now) continue;
    Fail(absl::StrCat("P52 point ", number,
                      " lacks a write: ", FirstDifference(saved, now)));
  }
}

// ---- the cluster ----

void BackupChecks::OnOtherWrite(absl::string_view key,
                                const kv::StateMachine& machine,
                                uint64_t step) {
  kv::Value value = machine.Get(key).value();
  if (!value.served) return;
  KeyHistory& history =
      other_keys_.try_emplace(std::string(key), 1).first->second;
  history.push_back(
      {.after = {value.version, std::move(value.value)}, .step = step});
}

void BackupChecks::OnRoundSent(const kv::CutRound& round) {
  if (round.round == kv::CutRound::Round::kProbe) return;
  attempts_.try_emplace(round.id, Attempt{model().step(), model().step()});
}

void BackupChecks::OnRoundAnswered(raft::GroupId group,
                                   const kv::CutRound& round,
                                   const kv::BackupAnswer& answer) {
  if (round.round == kv::CutRound::Round::kProbe) return;
  Attempt& attempt = attempts_.at(round.id);
  attempt.last_step = model().step();
  if (!answer.cut) return;
  attempt.groups[group] = *answer.cut;
  newest_attempt_ = round.id;
  trimmable_[group] = std::max(trimmable_[group], answer.cut->serial);
}

void BackupChecks::OnHoldSent(raft::GroupId group, const kv::HoldFeed& hold) {
  if (hold.saved.value_or(0) <= trimmable_[group]) return;
  Fail(absl::StrCat("P23 group ", group.value(),
                    " may trim events that are not saved"));
}

// ---- the files ----

std::optional<backup::Chain> BackupChecks::LoadWhole(
    const backup::FileName& manifest) {
  absl::StatusOr<backup::Chain> chain = repository_.LoadChain(manifest);
  if (!chain.ok()) {
    Fail(absl::StrCat("P23 ", chain.status().message()));
    return std::nullopt;
  }
  for (const auto* files : {&chain->base, &chain->events, &chain->notices}) {
    for (const backup::FileRef& file : *files) {
      if (files_.files.contains(file.name)) continue;
      Fail(absl::StrCat("P23 ", manifest.ToString(), " needs ", file.name,
                        ", which is not durable"));
      return std::nullopt;
    }
  }
  return *std::move(chain);
}

void BackupChecks::OnFileChanged(const std::string& name,
                                 uint64_t kept_since_unix_ms) {
  const std::optional<backup::FileName> file = backup::FileName::Parse(name);
  const bool stored = files_.files.contains(name);
  if (world_->profile().has(Fault::kStandby)) {
    history_.push_back(
        {name, stored ? std::optional(files_.files.at(name)) : std::nullopt,
         SimClock(&world_->queue()).WallMillis()});
  }
  if (stored && name == backup::PruneMarker(backup::FolderOf(name))) {
    for (const auto& [manifest, point] : std::map(points_)) {
      if (point.manifest.chain == backup::FolderOf(name))
        OnDeleted(point.manifest, kept_since_unix_ms);
    }
  }
  if (!file) return;
  world_->journal().Note(stored ? "file stored" : "file deleted", file->number,
                         static_cast<uint64_t>(file->kind), file->part);
  if (!stored) return OnDeleted(*file, kept_since_unix_ms);
  if (!file->IsManifest()) return;
  const std::optional<backup::Chain> chain = LoadWhole(*file);
  if (!chain) return;
  for (const auto& [group, serial] : chain->position.saved) {
    trimmable_[group] = std::max(trimmable_[group], serial);
  }
  if (file->kind == backup::FileName::Kind::kPoint) CheckPoint(*file, *chain);
}

void BackupChecks::OnDeleted(const backup::FileName& name,
                             uint64_t kept_since_unix_ms) {
  if (const auto point = points_.extract(name.ToString())) {
    ++world_->result().pruned_points;
    if (points_.empty() || point.mapped().latest_unix_ms > kept_since_unix_ms) {
      Fail(absl::StrCat("P23 ", name.ToString(), " is pruned too early"));
    }
  }
  for (const backup::FileName& last : repository_.List()->LastManifests()) {
    if (last.chain == name.chain) LoadWhole(last);
  }
}

void BackupChecks::OnSuccess(const std::string& manifest, uint64_t keys,
                             bool may_leave_notices) {
  const auto point = points_.find(manifest);
  if (point == points_.end() || point->second.keys.size() != keys) {
    return Fail(absl::StrCat("P23 a backup reports ", keys, " keys at ",
                             manifest, ", which the storage does not have"));
  }
  backup::MemoryStorage scratch;
  const absl::StatusOr<backup::VerifyResult> verified =
      backup::VerifyBackup(&repository_, &scratch);
  absl::Status problem = verified.status();
  for (size_t n = 0; verified.ok() && n < verified->problems.size(); ++n) {
    const absl::Status& error = verified->problems[n].error;
    if (!may_leave_notices || !absl::StrContains(error.message(), "notice")) {
      problem.Update(error);
    }
  }
  if (problem.ok()) return;
  Fail(absl::StrCat("P23 a backup fails verification: ", problem.message()));
}

// ---- a restore point ----

const BackupChecks::Attempt* BackupChecks::AttemptOf(
    const backup::Cut& cut) const {
  for (const auto& [id, attempt] : attempts_) {
    if (attempt.groups == cut.groups) return &attempt;
  }
  const auto newest = attempts_.find(newest_attempt_);
  return newest == attempts_.end() ? nullptr : &newest->second;
}

absl::StatusOr<BackupChecks::State> BackupChecks::ReadState(
    const backup::Chain& chain) {
  backup::MemoryStorage scratch;
  const auto reader = backup::StateReader::Create(&repository_, &scratch, chain,
                                                  *chain.newest_point);
  State state;
  while (true) {
    const absl::StatusOr<const backup::Record*> next = reader->Next();
    if (!next.ok()) return next.status();
    if (*next == nullptr) return state;
    const backup::Record& record = **next;
    state[std::string(record.key)] = {record.version, std::string(record.value),
                                      record.expiry, record.type};
  }
}

std::set<std::string> BackupChecks::RemovedKeys(const backup::Chain& chain) {
  backup::MergeInput input{.function = chain.head.function,
                           .cuts = {chain.newest_point->SlotSerials()}};
  for (const backup::FileRef& file : chain.events)
    input.events.push_back({file});
  backup::MemoryStorage scratch;
  backup::Merge merge(&repository_, &scratch, std::move(input));
  std::set<std::string> removed;
  while (const backup::MergedRecord* next = merge.Next().value()) {
    if (!next->record.exists()) removed.emplace(next->record.key);
  }
  return removed;
}

// The model removes a key at the next entry, which may come after the cut.
BackupChecks::State BackupChecks::ModelState(const backup::Chain& chain,
                                             uint64_t step) const {
  const std::vector<kv::Millis> clocks = chain.newest_point->SlotClocks();
  State state;
  const auto add = [&](const std::string& key, const KeyHistory& history) {
    const ModelValue& value = ValueAt(history, step);
    if (value.exists() && !kv::IsTransientKey(key) &&
        absl::StartsWith(kv::OwnerOfKey(key), chain.head.prefix) &&
        (value.expiry == 0 || value.expiry >= clocks[world_->SlotOf(key)])) {
      state[key] = value;
    }
  };
  for (const auto& [key, history] : other_keys_) add(key, history);
  for (const std::string& key : model().Keys())
    add(key, model().HistoryOf(key));
  return state;
}

void BackupChecks::CheckPoint(const backup::FileName& manifest,
                              const backup::Chain& chain) {
  const std::string name = absl::StrCat("P22 point ", manifest.number);
  const backup::Cut& cut = *chain.newest_point;
  const Attempt* const attempt = AttemptOf(cut);
  if (attempt == nullptr || !cut.CoversAllSlots()) {
    return Fail(absl::StrCat(name, " has no cut of all slots"));
  }
  if (cut.restoring()) return Fail(absl::StrCat(name, " has closed keys"));
  const absl::StatusOr<State> state = ReadState(chain);
  if (!state.ok()) {
    return Fail(absl::StrCat(name, ": ", state.status().message()));
  }
  uint64_t step = attempt->last_step;
  const std::string difference =
      FirstDifference(*state, ModelState(chain, step));
  while (*state != ModelState(chain, step)) {
    if (step-- > attempt->first_step) continue;
    return Fail(absl::StrCat(
        name, " is the state of no instant of its cut: ", difference));
  }
  ++points_made_;
  ++world_->result().points;
  CheckedPoint& point = points_[manifest.ToString()];
  point = {manifest, cut.HighestSerial()};
  for (auto& [file, earlier] : points_) {
    if (earlier.manifest.chain != manifest.chain) continue;
    earlier.latest_unix_ms = std::min(earlier.latest_unix_ms, manifest.unix_ms);
  }
  const std::vector<kv::Millis> clocks = cut.SlotClocks();
  for (const auto& [key, value] : *state) {
    point.keys[key].bytes = value.bytes;
    point.keys[key].type = value.type;
    if (value.expiry == 0) continue;
    point.keys[key].time_left = value.expiry - clocks[world_->SlotOf(key)];
  }
  if (!world_->profile().has(Fault::kStandby)) return;
  point.removed = RemovedKeys(chain);
  point.tokens = chain.tokens;
  point.revocations = chain.traits.revocations;
  all_points_[manifest.ToString()] = point;
}

}  // namespace kv739::world

#include "client/backup/restore_source.h"

#include <xxhash.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "client/backup/cluster.h"
#include "client/backup/files/chain_list.h"
#include "client/backup/files/verify.h"
#include "kv/base/fields.h"
#include "kv/collection/root.h"
#include "kv/request/redis_key_names.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

constexpr uint64_t kOneDayMs = 86'400'000;
constexpr uint64_t kStoredKeyOverhead = 24;
constexpr uint64_t kKeysBetweenReports = 1024;

std::string InQuotes(absl::string_view key) {
  return absl::StrCat("\"", absl::Utf8SafeCHexEscape(key), "\"");
}

std::string InMebibytes(double bytes) {
  return absl::StrFormat("%.1f MiB", bytes / (1 << 20));
}

// `old_size`: of the key in the backup. A new prefix must not put a key out of
// the reach of its clients. Those of a collection accept long keys.
absl::Status CheckLimits(const RestoredKey& key, size_t old_size, bool renamed,
                         const kv::ClusterFacts& target) {
  const bool is_tree = kv::IsPageKey(key.key) || kv::IsCollection(key.type);
  const kv::RequestLimits limits{
      .max_key_bytes = target.max_key_bytes,
      .max_value_bytes = target.max_value_bytes,
      .portable_keys = target.portable_keys,
      .extended = is_tree || old_size > kv::kMaxKeyBytes};
  const absl::string_view owner = kv::OwnerOfKey(key.key);
  absl::Status status =
      kv::ValidateSizes(owner.size(), is_tree ? 0 : key.value.size(), limits);
  const size_t longest = redis::MaxStoredBytes(owner);
  if (renamed && limits.extended && owner.size() > longest) {
    status = absl::InvalidArgumentError(absl::StrCat(
        "the key has ", owner.size(), " bytes; the limit is ", longest));
  }
  if (status.ok() && limits.portable_keys) {
    status = kv::ValidateStep({.key = std::string(owner)}, limits);
  }
  if (status.ok()) return status;
  return absl::FailedPreconditionError(absl::StrCat(
      "the cluster would reject ", InQuotes(owner), ": ", status.message()));
}

// Where the versions of the chain's cluster stand now, in milliseconds, if they
// have kept pace with the date.
uint64_t VersionMillisNow(const Chain& chain, uint64_t now_unix_ms) {
  const Cut& cut = chain.newest_point ? *chain.newest_point : chain.head.start;
  kv::Version highest = cut.HighestSerial();
  for (const auto& [group, serial] : chain.position.saved) {
    highest = std::max(highest, serial);
  }
  return (highest >> kv::kVersionCounterBits) +
         (now_unix_ms - std::min(now_unix_ms, cut.unix_ms));
}

}  // namespace

void RenumberCollection(uint64_t generation, uint64_t restore,
                        kv::ValueType type, std::string* key,
                        absl::string_view* value, std::string* root) {
  const auto renumbered = [&](uint64_t id) {
    const std::string both = absl::StrCat(id, ":", restore);
    const uint64_t hash =
        XXH3_64bits_withSeed(both.data(), both.size(), generation);
    return (hash >> 2 << 1) + kv::kFirstCollectionId + id % 2;
  };
  if (kv::RootOfPage(*key)) {
    std::string id;
    kv::AppendBigEndian64(&id, renumbered(kv::IdOfPage(*key)));
    key->replace(key->size() - 2 * id.size(), id.size(), id);
  } else if (kv::PageIdOf(type, *value) != 0) {
    kv::Reader in(*value);
    kv::RootHeader header;
    kv::ReadFields(&in, &header);
    header.id = renumbered(header.id);
    *value = *root = absl::StrCat(kv::EncodeFields(header), in.rest());
  }
}

absl::StatusOr<RestoreSource> RestoreSource::Open(
    Environment* environment, Repository* repository, Storage* scratch,
    const RestoreOptions& options, const kv::ClusterFacts& target) {
  RestoreSource source(environment, repository, scratch, &options);
  source.function_ = target.function;
  source.generation_ = target.generation;
  source.restore_ = target.restore.running ? target.restore.running->id
                                           : target.restore.begun + 1;
  kv::Restore& description = source.description_;
  description.slots =
      options.lost_slots ? target.restore.lost_slots : options.slots;
  if (options.lost_slots && description.slots.empty()) {
    return absl::FailedPreconditionError(
        "no slots are lost; `kv739 recover apply` closes those of a lost "
        "group");
  }
  absl::StatusOr<Catalog> catalog = repository->List();
  if (!catalog.ok()) return catalog.status();
  source.catalog_ = *std::move(catalog);
  const absl::StatusOr<FileName> name = source.Choose(target);
  if (!name.ok()) return source.Advise(name.status());
  absl::StatusOr<Chain> chain = repository->LoadChain(*name);
  if (!chain.ok()) return source.Advise(chain.status());
  if (!chain->newest_point) {
    return absl::NotFoundError(
        absl::StrCat(name->ToString(), " is not a restore point"));
  }
  source.SetPoint(*name, *std::move(chain));
  // A point that was asked for has the inverted hash, so that Choose() does not
  // take it for the newest. Any way to name the same point resumes its restore.
  const uint64_t hash = source.HashArguments(*name);
  const uint64_t running =
      target.restore.running.value_or(kv::Restore()).arguments;
  description.arguments = running == hash || running == ~hash ? running
                          : options.point.is_newest()         ? hash
                                                              : ~hash;
  const absl::Status mapped = source.MapPrefix();
  if (!mapped.ok()) return mapped;
  source.Announce();
  if (options.replace && source.chain_.head.generation != target.generation) {
    environment->OnWarning(
        absl::StrCat("this point, of the backup ", source.chain_.head.name,
                     ", is from another cluster or from before a recovery"));
  }
  return source;
}

RestoreSource::RestoreSource(Environment* environment, Repository* repository,
                             Storage* scratch, const RestoreOptions* options,
                             kv::SlotFunction function, StandbyStep step)
    : RestoreSource(environment, repository, scratch, options) {
  function_ = function;
  since_ = std::move(step.since);
  catalog_ = std::move(step.catalog);
  source_prefix_ = description_.prefix = step.chain.head.prefix;
  SetPoint(step.point, std::move(step.chain));
}

void RestoreSource::SetPoint(const FileName& name, Chain chain) {
  chain_ = std::move(chain);
  const Cut& cut = *chain_.newest_point;
  const std::optional<CountedCut>& counted = chain_.newest_counted;
  point_ = {
      chain_.newest_number, cut.unix_ms, name.ToString(),
      !options_->point.loose && !since_ && counted && counted->cut == cut};
  clocks_ = cut.SlotClocks();
  description_.source =
      repository_->storage().url().substr(0, kv::kMaxRestoreSourceBytes);
  description_.point = name.number;
  description_.replaces = options_->replace;
}

absl::StatusOr<FileName> RestoreSource::Choose(
    const kv::ClusterFacts& target) const {
  // The newest point may be another one by now.
  const std::optional<kv::Restore>& running = target.restore.running;
  if (running && options_->point.is_newest()) {
    for (const Catalog::File& file : catalog_.files) {
      if (file.name.IsManifest() && file.name.number == running->point &&
          HashArguments(file.name) == running->arguments) {
        return file.name;
      }
    }
  }
  return ChooseSoundPoint(
      repository_, catalog_, options_->point,
      [this](const std::string& line) { environment_->OnWarning(line); });
}

uint64_t RestoreSource::HashArguments(const FileName& manifest) const {
  std::string bytes = manifest.ToString();
  kv::AppendFields(options_->prefix, &bytes);
  kv::AppendFields(options_->as, &bytes);
  kv::AppendFields(description_.slots, &bytes);
  for (const bool flag :
       {options_->replace, options_->ttl_as_then, options_->point.loose}) {
    kv::AppendFields(flag, &bytes);
  }
  return XXH3_64bits(bytes.data(), bytes.size());
}

absl::Status RestoreSource::MapPrefix() {
  const std::string& saved = chain_.head.prefix;
  const std::string& named =
      options_->prefix.empty() ? saved : options_->prefix;
  if (!absl::StartsWith(named, saved) && !absl::StartsWith(saved, named)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the backup has only the keys with the prefix ", InQuotes(saved)));
  }
  // --replace must not delete keys that the backup never covered.
  source_prefix_ = named.size() >= saved.size() ? named : saved;
  description_.prefix =
      options_->as.value_or(named) + source_prefix_.substr(named.size());
  if (description_.prefix.size() <= kv::kMaxKeyBytes) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("the prefix has ", description_.prefix.size(),
                   " bytes; the limit is ", kv::kMaxKeyBytes));
}

void RestoreSource::Announce() const {
  environment_->OnNote(absl::StrCat("restore point ", point_.number, " of ",
                                    FormatDate(point_.unix_ms)));
  if (options_->point.loose) {
    environment_->OnWarning(
        "--loose adds all later events that were saved: this is not one "
        "instant, and transactions may be half done");
  }
}

absl::Status RestoreSource::Advise(const absl::Status& status) const {
  if (!absl::IsDataLoss(status) || restore_ == 0) return status;
  const std::optional<FileName> whole = NewestWholePoint(repository_, catalog_);
  return absl::DataLossError(absl::StrCat(
      status.message(), "; ",
      whole ? absl::StrCat("the newest intact restore point is --cut ",
                           whole->number, " of ", FormatDate(whole->unix_ms))
            : "no restore point is intact"));
}

absl::Status RestoreSource::Read(
    uint32_t first_slot, Progress::Phase phase,
    absl::FunctionRef<absl::Status(const Record&)> visit) {
  const std::unique_ptr<StateReader> state = StateReader::Create(
      repository_, scratch_, chain_, *chain_.newest_point,
      {options_->point.loose, first_slot, options_->merge, since_});
  Progress progress{phase, first_slot, kv::kSlotCount};
  for (bool prepared = false; !prepared;) {
    if (environment_->stop_requested()) return Stopped();
    environment_->OnProgress(progress);
    const absl::StatusOr<bool> step = state->Prepare();
    if (!step.ok()) return step.status();
    prepared = *step;
  }
  for (;; ++progress.keys) {
    const absl::StatusOr<const Record*> next = state->Next();
    if (!next.ok()) return next.status();
    progress.done = *next != nullptr ? (*next)->slot : kv::kSlotCount;
    if (*next == nullptr || progress.keys % kKeysBetweenReports == 0) {
      if (environment_->stop_requested()) return Stopped();
      environment_->OnProgress(progress);
      now_unix_ms_ = environment_->WallMillis();
    }
    if (*next == nullptr) return absl::OkStatus();
    absl::Status status = visit(**next);
    if (!status.ok()) return status;
    progress.bytes += (*next)->key.size() + (*next)->value.size();
  }
}

bool RestoreSource::Map(const Record& record, RestoredKey* out) {
  const absl::string_view owner = kv::OwnerOfKey(record.key);
  if (!absl::StartsWith(owner, source_prefix_)) return false;
  key_ = description_.prefix;
  absl::StrAppend(&key_, owner.substr(source_prefix_.size()));
  if (kv::IsPageKey(record.key)) key_ = kv::WithOwner(record.key, key_);
  kv::ItemView item = record.item();
  if (options_->replace && restore_ != 0) {
    RenumberCollection(generation_, restore_, item.type, &key_, &item.value,
                       &root_);
  }
  *out = {item, key_, kv::SlotOf(function_, key_), record.slot,
          !record.exists()};
  out->version = 0;
  if (record.expiry != 0) {
    const kv::Millis left =
        std::min(record.expiry - clocks_[record.slot], kv::kMaxTtl);
    out->expiry =
        (options_->ttl_as_then ? now_unix_ms_ : point_.unix_ms) + left;
  }
  return description_.slots.empty() ||
         absl::c_binary_search(description_.slots, out->slot);
}

bool RestoreSource::HasExpired(const RestoredKey& key) const {
  return key.expiry != 0 && key.expiry < now_unix_ms_;
}

absl::StatusOr<SourceSurvey> RestoreSource::Survey(
    const kv::ClusterFacts& target, bool checks_room) {
  for (const FileRef& notice : chain_.notices) {
    const absl::Status status = repository_->Read(notice).status();
    if (!status.ok()) return Advise(status);
  }
  SourceSurvey survey;
  kv::StateChecksum of_point;
  kv::StateChecksum of_target;
  uint64_t all_bytes = 0;
  std::vector<uint64_t> slot_bytes(kv::kSlotCount);
  absl::Status status =
      Read(0, Progress::Phase::kVerifying, [&](const Record& record) {
        of_point.Add(record.key, record);
        all_bytes += record.key.size() + record.value.size();
        RestoredKey key;
        if (!Map(record, &key)) return absl::OkStatus();
        if (HasExpired(key) || key.deleted) {
          ++survey.expired;
          return absl::OkStatus();
        }
        const uint64_t bytes = key.key.size() + key.value.size();
        if (!kv::IsPageKey(key.key)) ++survey.keys;
        survey.bytes += bytes;
        if (description_.prefix == source_prefix_ && !kv::IsPageKey(key.key) &&
            redis::IsReserved(kv::RedisPrefix::kShort, key.key)) {
          (redis::IsReserved(kv::RedisPrefix::kLong, key.key)
               ? survey.has_long_redis_keys
               : survey.has_short_redis_keys) = true;
        }
        slot_bytes[key.slot] += bytes + kStoredKeyOverhead;
        of_target.Add(key.key, key);
        const size_t old_size = kv::OwnerOfKey(key.key).size() -
                                description_.prefix.size() +
                                source_prefix_.size();
        return CheckLimits(key, old_size, description_.prefix != source_prefix_,
                           target);
      });
  if (!status.ok()) return Advise(status);
  if (point_.verified && of_point.all != chain_.newest_counted->checksum.all) {
    return absl::DataLossError(absl::StrCat(
        "the files of ", point_.manifest,
        " do not match what the replicas counted; run `kv739 backup verify`"));
  }
  survey.persistent = of_target.persistent;
  std::map<raft::GroupId, uint64_t> group_bytes;
  for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
    group_bytes[target.owners[slot]] += slot_bytes[slot];
  }
  status = CheckNewest(target, of_point.all.keys == 0);
  if (status.ok() && checks_room)
    status = CheckRoom(target, group_bytes, all_bytes);
  if (!status.ok()) return status;
  return survey;
}

// The newest point may be of the cluster that has replaced a lost one.
absl::Status RestoreSource::CheckNewest(const kv::ClusterFacts& target,
                                        bool is_empty) const {
  const uint64_t generation = chain_.head.generation;
  if (!options_->point.is_newest() || since_ ||
      (!is_empty && generation != target.generation))
    return absl::OkStatus();
  const auto chains = ListChains(repository_, catalog_);
  if (!chains.ok()) return chains.status();
  const auto other = std::find_if(
      chains->rbegin(), chains->rend(), [&](const ChainInfo& chain) {
        return chain.error.ok() && chain.last_point &&
               chain.generation != generation;
      });
  if (other == chains->rend()) return absl::OkStatus();
  const std::string earlier =
      absl::StrCat("the last point of the cluster before it is --cut ",
                   other->last_point->number, " of ",
                   FormatDate(other->last_point->unix_ms));
  if (is_empty) {
    return absl::FailedPreconditionError(
        absl::StrCat("the newest restore point, --cut ", point_.number,
                     ", is of a new cluster and has no keys; ", earlier,
                     "; choose one with --cut"));
  }
  environment_->OnWarning(
      absl::StrCat("this point is of the target cluster itself; ", earlier));
  return absl::OkStatus();
}

absl::Status RestoreSource::CheckRoom(
    const kv::ClusterFacts& target,
    const std::map<raft::GroupId, uint64_t>& bytes, uint64_t all_bytes) const {
  // A store compresses smaller blocks than a backup, and gains less.
  double stored = 0;
  for (const auto* files : {&chain_.base, &chain_.events}) {
    for (const FileRef& file : *files)
      stored += static_cast<double>(file.bytes);
  }
  const double on_disk =
      std::clamp(2 * stored / static_cast<double>(all_bytes + 1), 0.25, 1.0);
  for (const kv::ClusterFacts::Server& server : target.servers) {
    double needed = 0;
    for (const raft::GroupId group : server.groups) {
      if (bytes.contains(group))
        needed += static_cast<double>(bytes.at(group)) * on_disk;
    }
    const auto free = static_cast<double>(server.free_bytes);
    if (needed <= free) continue;
    return absl::FailedPreconditionError(
        absl::StrCat("the keys need about ", InMebibytes(needed), " on ",
                     server.address, ", which can take only ",
                     InMebibytes(free), "; add disk space or servers"));
  }
  return absl::OkStatus();
}

absl::Status RestoreSource::ForEach(
    uint32_t first_slot,
    absl::FunctionRef<absl::Status(const RestoredKey&)> visit) {
  return Read(first_slot, Progress::Phase::kWriting, [&](const Record& record) {
    RestoredKey key;
    if (!Map(record, &key)) return absl::OkStatus();
    if (HasExpired(key)) {
      // The target may have an earlier value, with a later date or none.
      key.deleted = since_ && !KV739_PLANTED(B8_expired_key_is_skipped);
      if (!key.deleted) return absl::OkStatus();
    }
    return visit(key);
  });
}

absl::StatusOr<kv::Version> RestoreSource::VersionFloor(
    const kv::ClusterFacts& target) {
  if (KV739_PLANTED(B6_floor_left_out)) return 0;
  // The cluster's own versions are above those of its past.
  if (chain_.head.generation == target.generation)
    return options_->version_floor;
  const uint64_t now = environment_->WallMillis();
  uint64_t ms = std::max(now, VersionMillisNow(chain_, now));
  // Versions may have jumped after the point. A corrupt later chain is no
  // reason not to restore this one.
  const std::vector<FileName> last = catalog_.LastManifests();
  if (!last.empty() && last.front().ToString() != point_.manifest) {
    const absl::StatusOr<Chain> newest = repository_->LoadChain(last.front());
    if (newest.ok()) {
      ms = std::max(ms, VersionMillisNow(*newest, now));
    } else if (absl::IsUnavailable(newest.status())) {
      return newest.status();
    } else {
      environment_->OnWarning(absl::StrCat(
          "the backup's latest versions are unknown: ",
          newest.status().message(),
          "; if versions jumped after this point, pass --version-floor"));
    }
  }
  ms =
      std::min(ms + kOneDayMs, kv::kMaxVersionFloor >> kv::kVersionCounterBits);
  return std::max(ms << kv::kVersionCounterBits, options_->version_floor);
}

}  // namespace kv739::backup

#include "client/backup/restore.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "client/backup/restore_namespaces.h"
#include "client/backup/restore_source.h"
#include "client/backup/restore_target.h"
#include "client/backup/restore_writer.h"
#include "kv/base/plural.h"
#include "kv/request/hash_value.h"
#include "kv/request/redis_key_names.h"
#include "kv/request/transaction.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

// Returns how many the cluster has accepted, and warns of the others.
absl::StatusOr<uint64_t> RestoreTokens(Cluster* cluster, const Chain& chain) {
  uint64_t added = 0;
  for (const std::string& token : chain.tokens) {
    const absl::StatusOr<kv::BackupAnswer> answer =
        cluster->Ask(kMetadataGroup, kv::RestoreToken{token});
    if (!answer.ok()) return answer.status();
    if (answer->rejection.empty()) {
      ++added;
    } else {
      cluster->environment().OnWarning(
          absl::StrCat("a token was left out: ",
                       absl::Utf8SafeCHexEscape(answer->rejection)));
    }
  }
  return added;
}

constexpr auto kFinishRestore = kv::ChangeRestore::Step::kFinish;
constexpr auto kAbandonRestore = kv::ChangeRestore::Step::kAbandon;

absl::Status OtherRestoreRuns(const kv::Restore& running) {
  return absl::FailedPreconditionError(absl::StrCat(
      "another restore is in progress, of point ", running.point, " from ",
      absl::Utf8SafeCHexEscape(running.source),
      "; run that command again to finish it, or `kv739 restore --abandon`"));
}

class RestoreRun {
 public:
  RestoreRun(Cluster* cluster, RestoreSource* source, RestoreTarget* target,
             const RestoreOptions& options)
      : cluster_(*cluster),
        source_(*source),
        target_(*target),
        options_(options) {
    result_.point = source->point();
    result_.prefix = target->restore().prefix;
    result_.resumed = target->restore().id != 0;
  }

  const RestoreResult& result() const { return result_; }
  // The keys are closed, or may be.
  bool has_closed() const { return target_.restore().id != 0 && !opened_; }

  // Changes nothing.
  absl::Status Check() {
    absl::Status status = CheckAwaited();
    if (status.ok() && !result_.resumed) status = CheckEmpty();
    if (status.ok() && !options_.without_namespaces) status = CheckNamespaces();
    if (!status.ok()) return status;
    const absl::StatusOr<SourceSurvey> survey = source_.Survey(
        target_.facts(), /*checks_room=*/!target_.facts().restore.running);
    if (!survey.ok()) return survey.status();
    if (!target_.is_standby() && survey->keys + survey->expired == 0) {
      status = CheckUnmatchedPrefix();
    }
    if (status.ok()) status = CheckRedisPrefix(*survey);
    if (!status.ok()) return status;
    expected_ = survey->persistent;
    result_.keys = survey->keys;
    result_.bytes = survey->bytes;
    result_.expired = survey->expired;
    const auto floor = source_.VersionFloor(target_.facts());
    if (!floor.ok()) return floor.status();
    result_.version_floor = *floor;
    if (options_.with_tokens && options_.dry_run) {
      result_.tokens = source_.chain().tokens.size();
    }
    return absl::OkStatus();
  }

  absl::Status Run() {
    absl::Status status = Begin(/*restarts=*/false);
    if (status.ok() && redis_prefix_) status = AdoptRedisPrefix(*redis_prefix_);
    if (status.ok()) status = Fill(/*deletes=*/options_.replace);
    // A write that was waiting when the keys were closed may have slipped in.
    if (mismatch_) {
      cluster_.environment().OnWarning(
          absl::StrCat(status.message(), "; writing all keys again"));
      status = Begin(/*restarts=*/true);
      if (status.ok()) status = Fill(/*deletes=*/true);
    }
    if (target_.is_standby()) return status;
    // After the keys, so that an abandoned restore leaves no namespaces.
    if (status.ok()) status = RestoreNamespaces();
    if (status.ok() && options_.with_tokens) {
      const auto added = RestoreTokens(&cluster_, source_.chain());
      result_.tokens = added.value_or(0);
      status = added.status();
    }
    if (status.ok()) status = RestoreRevocations(&cluster_, source_.chain());
    // Both steps keep the keys, but only kFinish ends the cluster's wait.
    if (status.ok())
      status =
          target_.Open(options_.keep_closed ? kAbandonRestore : kFinishRestore);
    opened_ = opened_ || status.ok();
    return status;
  }

 private:
  absl::Status CheckAwaited() const {
    if (!target_.facts().restore.awaited) {
      if (!options_.keep_closed) return absl::OkStatus();
      return absl::FailedPreconditionError(
          "the cluster is open already; --keep-closed needs one that was "
          "started with --await-restore");
    }
    const bool partial = !source_.source_prefix().empty() ||
                         !target_.restore().prefix.empty() ||
                         !target_.restore().slots.empty();
    if (!partial || options_.keep_closed || options_.open)
      return absl::OkStatus();
    return absl::FailedPreconditionError(
        "the cluster awaits a restore, and this one has only some of the keys; "
        "pass --keep-closed if another restore follows, or --open to serve "
        "clients without the other keys");
  }

  absl::Status CheckEmpty() {
    if (options_.replace) return absl::OkStatus();
    const absl::StatusOr<std::optional<std::string>> key = target_.FindKey();
    if (!key.ok() || !key->has_value()) return key.status();
    return absl::FailedPreconditionError(absl::StrCat(
        "the cluster has keys where the restore would write, such as \"",
        absl::Utf8SafeCHexEscape(**key),
        "\"; use --replace to replace them, or --prefix P --as Q to restore "
        "beside them"));
  }

  // The prefix may have a typo, or may really have been empty at the point.
  absl::Status CheckUnmatchedPrefix() {
    const std::string& prefix = source_.source_prefix();
    if (prefix.empty() || !target_.restore().slots.empty())
      return absl::OkStatus();
    const std::string what =
        absl::StrCat("the restore point has no keys with the prefix \"",
                     absl::Utf8SafeCHexEscape(prefix), "\"");
    if (options_.replace && prefix != result_.prefix && !result_.resumed) {
      const absl::StatusOr<std::optional<std::string>> key = target_.FindKey();
      if (!key.ok()) return key.status();
      if (key->has_value()) {
        return absl::FailedPreconditionError(
            absl::StrCat(what,
                         ", so --replace would only delete keys; correct "
                         "--prefix, or use `kv739 del --prefix`"));
      }
    }
    cluster_.environment().OnWarning(what);
    return absl::OkStatus();
  }

  // Every key keeps its stored name, and must stay in its Redis database.
  absl::Status CheckRedisPrefix(const SourceSurvey& survey) {
    if (!survey.has_short_redis_keys && !survey.has_long_redis_keys)
      return absl::OkStatus();
    // A backup that 0.6.0 has written has no traits.
    const kv::RedisPrefix needed = survey.has_long_redis_keys
                                       ? kv::RedisPrefix::kLong
                                       : source_.chain().traits.redis_prefix;
    const auto own = TraitsOf(cluster_.Ask(kMetadataGroup, kv::AskTraits()));
    if (!own.ok() || own->redis_prefix == needed) return own.status();
    redis_prefix_ = needed;
    const kv::Restore& restore = target_.restore();
    if (target_.is_standby() || result_.resumed ||
        (restore.prefix.empty() && restore.slots.empty())) {
      return absl::OkStatus();
    }
    const absl::StatusOr<bool> changes_others = target_.HasKey(
        redis::StemOf(kv::RedisPrefix::kShort), [](absl::string_view key) {
          return redis::IsReserved(kv::RedisPrefix::kShort, key);
        });
    if (!changes_others.ok() || !*changes_others)
      return changes_others.status();
    return absl::FailedPreconditionError(
        "the backup stores Redis's databases 1 to 15 under another prefix, "
        "which would move keys of this cluster to other databases; restore "
        "into a new cluster, or rename the keys with --prefix P --as Q");
  }

  absl::Status AdoptRedisPrefix(kv::RedisPrefix prefix) {
    // Without traits, the keys of earlier steps may know better than these.
    if (source_.only_changes() && prefix == kv::RedisPrefix::kShort) {
      const absl::StatusOr<bool> stays = target_.HasKey(
          redis::StemOf(kv::RedisPrefix::kLong), [](absl::string_view key) {
            return redis::ReservedNumber(kv::RedisPrefix::kLong, key) != 0;
          });
      if (!stays.ok() || *stays) return stays.status();
    }
    cluster_.environment().OnNote(
        "this cluster takes the backup's prefix for Redis's databases");
    const absl::StatusOr<kv::BackupAnswer> answer =
        cluster_.Ask(kMetadataGroup, kv::AdoptRedisPrefix{prefix});
    if (answer.ok() && answer->rejection.empty()) return absl::OkStatus();
    return Annotate("the cluster cannot take the backup's Redis prefix",
                    answer.ok()
                        ? absl::FailedPreconditionError(answer->rejection)
                        : answer.status());
  }

  absl::Status CheckNamespaces() {
    auto planned = PlanNamespaces(&cluster_, source_);
    if (!planned.ok()) return planned.status();
    namespaces_ = *std::move(planned);
    result_.namespaces = namespaces_.size();
    return absl::OkStatus();
  }

  // Closes the keys and raises the versions.
  absl::Status Begin(bool restarts) {
    const absl::StatusOr<kv::Version> highest = target_.Close();
    if (!highest.ok()) return highest.status();
    const kv::Version noted = target_.restore().floor;
    // Clients may have written while the files were read.
    absl::Status status = noted == 0 ? CheckEmpty() : absl::OkStatus();
    if (absl::IsFailedPrecondition(status)) {
      opened_ = target_.Open(kAbandonRestore).ok();
    }
    if (status.ok() &&
        (noted == 0 || restarts || noted < options_.version_floor)) {
      status = target_.Note(
          std::max({*highest, noted + 1, result_.version_floor}), 0);
    }
    result_.version_floor = target_.restore().floor;
    return status.ok() ? target_.RaiseVersions() : status;
  }

  absl::Status Fill(bool deletes) {
    const kv::Version floor = target_.restore().floor;
    absl::Status status = Write();
    if (KV739_PLANTED(B7_opened_before_the_end) && status.ok()) {
      return target_.Open(kFinishRestore);
    }
    if (!status.ok() || source_.only_changes()) return status;
    // Whatever the point has was written again, with a higher version.
    if (deletes) {
      const absl::StatusOr<uint64_t> deleted =
          target_.DeleteUpTo(floor, options_.batch_bytes);
      if (!deleted.ok()) return deleted.status();
      result_.deleted = target_.deleted_keys();
    }
    const absl::StatusOr<kv::KeySum> counted = target_.Count();
    if (!counted.ok()) return counted.status();
    // An abandoning command would have changed the floor.
    if (*counted == expected_) return target_.Note(floor, kv::kSlotCount);
    mismatch_ = true;
    return absl::DataLossError(absl::StrCat(
        "the replicas have ", kv::Counted(counted->keys, "key"),
        " without a time to live, ",
        counted->keys == expected_.keys
            ? "as the backup has, but their checksum differs"
            : absl::StrCat("and the backup has ", expected_.keys)));
  }

  absl::Status Write() {
    const kv::Restore& restore = target_.restore();
    if (restore.next_slot == kv::kSlotCount) return absl::OkStatus();
    RestoreWriter writer(&cluster_, restore.id, options_.batch_bytes);
    writer.SetOwners(target_.facts().owners);
    // A transaction that only puts reads no old values.
    RestoreWriter eraser(&cluster_, restore.id, options_.batch_bytes);
    eraser.SetOwners(target_.facts().owners);
    const auto note = [&](uint32_t next_slot) {
      absl::Status status = writer.Drain();
      if (status.ok()) status = eraser.Drain();
      if (status.ok()) status = target_.Note(restore.floor, next_slot);
      writer.SetOwners(target_.facts().owners);
      return status;
    };
    uint32_t slot = restore.next_slot;
    uint64_t note_at = cluster_.After(options_.progress_every_ms);
    absl::Status status = source_.ForEach(slot, [&](const RestoredKey& key) {
      if (std::exchange(slot, key.source_slot) != key.source_slot &&
          (cluster_.now() >= note_at || writer.is_full())) {
        absl::Status noted = note(slot);
        if (!noted.ok()) return noted;
        note_at = cluster_.After(options_.progress_every_ms);
      }
      return key.deleted ? eraser.Delete(key.slot, std::string(key.key))
                         : writer.Put(key);
    });
    return status.ok() ? note(kv::kSlotCount) : status;
  }

  absl::Status RestoreNamespaces() {
    const absl::StatusOr<uint64_t> created =
        CreateNamespaces(&cluster_, namespaces_);
    result_.namespaces = created.value_or(0);
    return created.status();
  }

  Cluster& cluster_;
  RestoreSource& source_;
  RestoreTarget& target_;
  const RestoreOptions& options_;
  RestoreResult result_;
  kv::KeySum expected_;
  std::vector<kv::NamespaceSettings> namespaces_;  // to create
  std::optional<kv::RedisPrefix> redis_prefix_;    // to adopt
  bool mismatch_ = false;
  bool opened_ = false;
};

}  // namespace

absl::Status RestoreRevocations(Cluster* cluster, const Chain& chain) {
  if (chain.traits.revocations.empty()) return absl::OkStatus();
  const absl::StatusOr<kv::BackupAnswer> answer = cluster->Ask(
      kMetadataGroup, kv::RestoreRevocations{chain.traits.revocations});
  if (!answer.ok()) return answer.status();
  if (!answer->rejection.empty()) {
    cluster->environment().OnWarning(absl::StrCat(
        "revoked certificates were left out: ", answer->rejection));
  }
  return absl::OkStatus();
}

absl::Status WriteStandbyStep(Cluster* cluster, RestoreSource* source,
                              RestoreTarget* target,
                              const RestoreOptions& options) {
  RestoreRun run(cluster, source, target, options);
  const absl::Status status = run.Check();
  return status.ok() ? run.Run() : status;
}

absl::StatusOr<RestoreResult> RestoreBackup(Environment* environment,
                                            Repository* repository,
                                            Storage* scratch,
                                            const RestoreOptions& options) {
  if (options.version_floor > kv::kMaxVersionFloor) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the version floor must be at most ", kv::kMaxVersionFloor));
  }
  Cluster cluster(environment, options.patience_ms);
  absl::StatusOr<kv::ClusterFacts> facts = cluster.Describe();
  if (!facts.ok()) return facts.status();
  CheckDate(environment);
  absl::StatusOr<RestoreSource> source =
      RestoreSource::Open(environment, repository, scratch, options, *facts);
  if (!source.ok()) return source.status();
  const kv::Restore restore =
      facts->restore.running.value_or(source->description());
  if (restore.arguments != source->description().arguments) {
    return OtherRestoreRuns(restore);
  }
  RestoreTarget target(&cluster, *std::move(facts), restore);
  RestoreRun run(&cluster, &*source, &target, options);
  absl::Status status = run.Check();
  if (status.ok() && !options.dry_run) status = run.Run();
  if (status.ok()) return run.result();
  return absl::Status(
      status.code(),
      absl::StrCat(status.message(),
                   run.has_closed()
                       ? "; the keys stay closed until this command is run "
                         "again, or `kv739 restore --abandon`"
                       : "; nothing was written"));
}

absl::StatusOr<AbandonResult> AbandonRestore(Environment* environment,
                                             uint64_t patience_ms) {
  Cluster cluster(environment, patience_ms);
  absl::StatusOr<kv::ClusterFacts> facts = cluster.Describe();
  if (!facts.ok()) return facts.status();
  AbandonResult result{facts->restore.running};
  if (!result.restore && !facts->restore.awaited) {
    return absl::NotFoundError("no restore is in progress");
  }
  const kv::Restore restore = result.restore.value_or(kv::Restore());
  RestoreTarget target(&cluster, *std::move(facts), restore);
  if (restore.floor != 0 && !restore.replaces) {
    // This stops the restore if it still runs, and makes it start again if this
    // command is interrupted.
    const absl::Status noted = target.Note(restore.floor + 1, 0);
    if (!noted.ok()) return noted;
    for (uint64_t more = 1; more > 0; result.deleted = target.deleted_keys()) {
      const absl::StatusOr<uint64_t> deleted =
          target.DeleteUpTo(UINT64_MAX, RestoreOptions().batch_bytes);
      if (!deleted.ok()) return deleted.status();
      more = *deleted;
    }
  }
  const absl::Status opened = target.Open(kAbandonRestore);
  if (!opened.ok()) return opened;
  result.still_awaited = target.facts().restore.awaited;
  return result;
}

}  // namespace kv739::backup

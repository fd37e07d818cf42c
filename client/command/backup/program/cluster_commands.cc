// backup create, follow and forget; restore; and standby.
#include <unistd.h>

#include <array>
#include <climits>
#include <string>

#include "absl/strings/str_cat.h"
#include "client/admin/cluster_client.h"
#include "client/backup/backup.h"
#include "client/backup/cluster.h"
#include "client/backup/restore.h"
#include "client/backup/standby.h"
#include "client/command/backup/program/cluster_environment.h"
#include "client/command/backup/program/commands.h"

namespace kv739::command {
namespace {

constexpr uint64_t kAskAgainMs = 500;

std::string ThisProcess() {
  std::array<char, HOST_NAME_MAX + 1> host = {};
  gethostname(host.data(), host.size() - 1);
  return absl::StrCat("process ", getpid(), " on ", host.data());
}

std::string KeysText(uint64_t keys, uint64_t bytes) {
  return absl::StrCat(Count(keys, "key"), " (",
                      Bytes(static_cast<double>(bytes)), ")");
}

std::string UnderPrefix(const std::string& prefix) {
  return prefix.empty() ? "" : absl::StrCat(" under '", Escape(prefix), "'");
}

backup::BackupOptions BackupOptionsOf(const BackupJob& job) {
  const BackupArguments& given = job.arguments;
  backup::BackupOptions options;
  options.name =
      given.name.empty() ? backup::DefaultName(job.url()) : given.name;
  options.holder = ThisProcess();
  options.prefix = given.prefix;
  options.keep_feed = given.keep_feed;
  options.new_cluster = given.new_cluster;
  options.bytes_per_second = given.bytes_per_second;
  options.patience_ms = PatienceMs(job.reporter);
  options.point_every_ms =
      given.point_every_ms.value_or(options.point_every_ms);
  options.verify_every_ms =
      given.verify_every_ms.value_or(options.verify_every_ms);
  options.base_every_ms = given.base_every_ms.value_or(options.base_every_ms);
  options.keep_ms = given.keep_ms.value_or(options.keep_ms);
  return options;
}

backup::RestoreOptions RestoreOptionsOf(const BackupJob& job) {
  const BackupArguments& given = job.arguments;
  backup::RestoreOptions options;
  options.point = {given.at_unix_ms, given.cut, given.loose};
  options.prefix = given.prefix;
  options.as = given.as;
  options.slots.assign(given.slots.begin(), given.slots.end());
  options.lost_slots = given.lost_slots;
  options.replace = given.replace;
  options.dry_run = given.dry_run;
  options.ttl_as_then = given.ttl_as_then;
  options.with_tokens = given.with_tokens;
  options.without_namespaces = given.without_namespaces;
  options.keep_closed = given.keep_closed;
  options.open = given.open;
  options.version_floor = given.version_floor.value_or(0);
  options.patience_ms = PatienceMs(job.reporter);
  return options;
}

// Data that the servers encrypt is copied in plaintext only on request.
absl::Status CheckProtection(const BackupJob& job,
                             backup::Environment* environment) {
  const bool has_key = !job.arguments.key_file.empty();
  if (has_key && job.arguments.plaintext) {
    return absl::InvalidArgumentError(
        "--key-file and --plaintext cannot be combined");
  }
  if (has_key || job.arguments.plaintext) return absl::OkStatus();
  backup::Cluster cluster(environment, PatienceMs(job.reporter));
  const absl::StatusOr<ClusterClient*> admin = job.reporter.context().Cluster();
  if (!admin.ok()) return admin.status();
  for (const uint64_t end = cluster.Deadline(); cluster.now() < end;) {
    // It waits for the cluster, and says why that cannot be used.
    const absl::StatusOr<kv::ClusterFacts> facts = cluster.Describe();
    if (!facts.ok()) return facts.status();
    bool answered = false;
    for (const ServerAnswer& server : (*admin)->Ask(kPerServer).servers) {
      if (!server.status.ok()) continue;
      answered = true;
      if (server.response.encryption().key_id().empty()) continue;
      return absl::InvalidArgumentError(absl::StrCat(
          server.address,
          " encrypts its data, but this backup would be in plaintext; add "
          "--key-file FILE to encrypt it, or --plaintext to accept that"));
    }
    if (answered) return absl::OkStatus();
    if (absl::Status s = cluster.Sleep(kAskAgainMs); !s.ok()) return s;
  }
  return absl::UnavailableError(
      "no server has said whether it encrypts its data; check `kv739 status`, "
      "or add --key-file or --plaintext");
}

// A line for each point would be 8640 lines a day. It logs the points that are
// news: the first, the verified ones, and the first after a gap.
class PointLog {
 public:
  PointLog(Reporter* reporter, const backup::BackupOptions& options,
           const char* verb = "saved ")
      : reporter_(*reporter),
        verb_(verb),
        name_(options.name),
        gap_ms_(options.point_every_ms + 20'000) {}

  void Add(const backup::PointInfo& point) {
    const bool is_news =
        !last_ || point.verified || point.unix_ms > last_->unix_ms + gap_ms_;
    last_ = point;
    const std::string line =
        absl::StrCat(verb_, PointText(point.number, point.unix_ms),
                     point.verified ? ", verified" : "");
    if (!is_news && !reporter_.context().options.json) {
      return reporter_.ShowState(line);
    }
    reporter_.Confirm(line, {{"name", name_},
                             {"point", PointJson(point.number, point.unix_ms)},
                             {"verified", point.verified}});
  }
  const std::optional<backup::PointInfo>& last() const { return last_; }

 private:
  Reporter& reporter_;
  const char* const verb_;
  const std::string name_;
  const uint64_t gap_ms_;
  std::optional<backup::PointInfo> last_;
};

std::string RestoreSummary(const BackupArguments& given,
                           const backup::RestoreResult& result) {
  std::string line = absl::StrCat(
      given.dry_run ? "dry run: would restore " : "restored ",
      KeysText(result.keys, result.bytes), UnderPrefix(result.prefix));
  if (result.namespaces > 0) {
    absl::StrAppend(&line, " and ", Count(result.namespaces, "namespace"));
  }
  if (result.tokens > 0) {
    absl::StrAppend(&line, " and ", Count(result.tokens, "token"));
  }
  if (given.replace) {
    absl::StrAppend(&line, given.dry_run
                               ? " and delete the other keys there"
                               : "; deleted " + Count(result.deleted, "key"));
  }
  if (result.expired > 0) {
    absl::StrAppend(&line, "; left out ", Count(result.expired, "expired key"),
                    " (see --ttl as-then)");
  }
  if (given.keep_closed) line += "; the cluster waits for another restore";
  return line;
}

std::string AbandonSummary(const backup::AbandonResult& result) {
  if (!result.restore) return "the cluster no longer waits for a restore";
  const kv::Restore& restore = *result.restore;
  return absl::StrCat(
      "abandoned the restore of point ", restore.point, " from ",
      restore.source, UnderPrefix(restore.prefix), "; ",
      restore.replaces ? "the keys may be a mix of old and restored ones"
                       : "deleted " + Count(result.deleted, "key"),
      result.still_awaited ? "; the cluster still waits for a restore: to open "
                             "it as it is, run this command again"
                           : "");
}

}  // namespace

uint64_t PatienceMs(const Reporter& reporter) {
  return absl::ToInt64Milliseconds(
      reporter.context().Timeout(absl::Seconds(60)));
}

absl::Status RunCreate(const BackupJob& job) {
  const auto cluster = OpenCluster(&job.reporter);
  if (!cluster.ok()) return cluster.status();
  if (absl::Status s = CheckProtection(job, cluster->get()); !s.ok()) return s;
  const absl::StatusOr<backup::BackupResult> made = backup::CreateBackup(
      cluster->get(), &job.repository, &job.scratch, BackupOptionsOf(job));
  if (!made.ok()) return made.status();
  job.reporter.context().changed = true;
  const backup::PointInfo& point = made->point;
  job.reporter.Confirm(
      absl::StrCat(
          "saved and verified ", PointText(point.number, point.unix_ms), ": ",
          KeysText(made->keys, made->bytes), "; wrote ",
          made->incremental ? Count(made->events, "change") : "a full copy",
          " (", Bytes(static_cast<double>(made->stored_bytes)), ")"),
      {{"name", made->name},
       {"url", job.url()},
       {"point", PointJson(point.number, point.unix_ms)},
       {"verified", point.verified},
       {"incremental", made->incremental},
       {"keys", made->keys},
       {"bytes", made->bytes},
       {"events", made->events},
       {"stored_bytes", made->stored_bytes}});
  return absl::OkStatus();
}

absl::Status RunFollow(const BackupJob& job) {
  const backup::BackupOptions options = BackupOptionsOf(job);
  PointLog log(&job.reporter, options);
  const auto cluster =
      OpenCluster(&job.reporter,
                  [&log](const backup::PointInfo& point) { log.Add(point); });
  if (!cluster.ok()) return cluster.status();
  job.reporter.Note(absl::StrCat("starting the continuous backup ",
                                 options.name, " to ", job.url()));
  absl::Status status = CheckProtection(job, cluster->get());
  if (status.ok()) {
    status = backup::FollowBackup(cluster->get(), &job.repository, &job.scratch,
                                  options);
  }
  if (!status.ok() && !absl::IsCancelled(status)) return status;
  job.reporter.Note(log.last()
                        ? "stopped after " +
                              PointText(log.last()->number, log.last()->unix_ms)
                        : "stopped before the first new restore point");
  return absl::OkStatus();
}

absl::Status RunRestore(const BackupJob& job) {
  const auto cluster = OpenCluster(&job.reporter);
  if (!cluster.ok()) return cluster.status();
  const absl::StatusOr<backup::RestoreResult> done = backup::RestoreBackup(
      cluster->get(), &job.repository, &job.scratch, RestoreOptionsOf(job));
  if (!done.ok()) return done.status();
  job.reporter.context().changed = !job.arguments.dry_run;
  job.reporter.Confirm(
      RestoreSummary(job.arguments, *done),
      {{"dry_run", job.arguments.dry_run},
       {"point", PointJson(done->point.number, done->point.unix_ms)},
       {"loose", job.arguments.loose},
       {"prefix", ValueJson(done->prefix)},
       {"resumed", done->resumed},
       {"keys", done->keys},
       {"bytes", done->bytes},
       {"expired", done->expired},
       {"deleted", done->deleted},
       {"tokens", done->tokens},
       {"namespaces", done->namespaces},
       {"version_floor", absl::StrCat(done->version_floor)}});
  return absl::OkStatus();
}

absl::Status RunStandby(const BackupJob& job) {
  const BackupArguments& given = job.arguments;
  PointLog log(&job.reporter, BackupOptionsOf(job), "the standby has ");
  const auto cluster = OpenCluster(&job.reporter, [&](const auto& point) {
    if (given.verb == BackupArguments::Verb::kStandbyFollow) log.Add(point);
  });
  if (!cluster.ok()) return cluster.status();
  const backup::StandbyJob standby{
      cluster->get(),
      given.url.empty() ? nullptr : &job.repository,
      &job.scratch,
      RestoreOptionsOf(job),
      given.at_least.value_or(0),
      given.force,
      given.incomplete,
      given.undo,
      given.discard_after.value_or(0),
      job.reporter.context().options.timeout_ms > 0,
      OwnTokenHash(job.reporter.context())};
  if (given.verb == BackupArguments::Verb::kStandbyFollow) {
    const absl::Status status = backup::FollowAsStandby(standby);
    if (status.ok()) job.reporter.Note("`standby promote` has taken over");
    return absl::IsCancelled(status) ? absl::OkStatus() : status;
  }
  if (given.verb == BackupArguments::Verb::kPromote) {
    const absl::StatusOr<kv::Standby> at = backup::Promote(standby);
    if (!at.ok()) return at.status();
    std::string text = "promoted without a restore point";
    if (at->number != 0)
      text = absl::StrCat("promoted at restore point ", at->number);
    // After a demotion, the primary has accepted no later writes.
    if (at->number != 0 && standby.at_least == 0) {
      absl::StrAppend(&text, "; any writes after ",
                      backup::FormatDate(at->unix_ms), " are lost");
    }
    job.reporter.Confirm(
        text,
        {{"point",
          at->number == 0 ? Json() : PointJson(at->number, at->unix_ms)}});
  } else {
    const absl::StatusOr<uint64_t> point = backup::Demote(standby);
    if (!point.ok()) return point.status();
    job.reporter.Note(given.undo ? "the keys are open" : "all keys are closed");
    job.reporter.Show(*point == 0 ? "" : absl::StrCat(*point, "\n"),
                      {{"demoted", !given.undo},
                       {"cut", *point == 0 ? Json() : Json(*point)}});
  }
  job.reporter.context().changed = true;
  return absl::OkStatus();
}

absl::Status RunForget(Reporter& reporter, const std::string& name) {
  const auto cluster = OpenCluster(&reporter);
  if (!cluster.ok()) return cluster.status();
  absl::Status status =
      backup::ForgetBackup(cluster->get(), name, PatienceMs(reporter));
  if (!status.ok()) return status;
  reporter.context().changed = true;
  reporter.Confirm(
      absl::StrCat("the cluster forgot the backup ", name, "; its files stay"),
      {{"forgotten", name}});
  return absl::OkStatus();
}

absl::Status RunAbandon(Reporter& reporter) {
  const auto cluster = OpenCluster(&reporter);
  if (!cluster.ok()) return cluster.status();
  const absl::StatusOr<backup::AbandonResult> done =
      backup::AbandonRestore(cluster->get(), PatienceMs(reporter));
  if (!done.ok()) return done.status();
  reporter.context().changed = true;
  Json abandoned;
  if (done->restore) {
    abandoned = {{"url", done->restore->source},
                 {"cut", done->restore->point},
                 {"prefix", ValueJson(done->restore->prefix)},
                 {"replace", done->restore->replaces}};
  }
  reporter.Confirm(AbandonSummary(*done),
                   {{"abandoned", abandoned},
                    {"deleted", done->deleted},
                    {"awaits_restore", done->still_awaited}});
  return absl::OkStatus();
}

}  // namespace kv739::command

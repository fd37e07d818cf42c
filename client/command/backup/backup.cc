// The command lines of `kv739 backup`, `restore`, `standby` and `export
// --from`.
#include "client/command/backup/backup.h"

#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "client/admin/report/move_view.h"
#include "client/command/base/option_values.h"
#include "client/command/commands.h"
#include "kv/text/units.h"

namespace kv739::command {
namespace {

using BackupVerb = BackupArguments::Verb;

constexpr char kBackupHelp[] =
    "A backup is a directory or s3://BUCKET/PATH with restore points. Each "
    "point is the state of the whole cluster at one instant. Without "
    "--key-file, anyone who can read the files can read every value.";

constexpr char kBackupCreateHelp[] =
    "The cluster keeps serving. Exit status 0 means that the files were read "
    "back and match the checksums of two replicas of each group. With "
    "--keep-feed, the servers keep the changes for up to two days, and the "
    "next run saves only these. --timeout is the longest time without progress "
    "(default: 60 s).";

constexpr char kBackupFollowHelp[] =
    "Runs until SIGTERM or Ctrl-C, and then exits with status 0. Once it has "
    "started, it retries while the cluster or the storage is unavailable. It "
    "logs the first restore point and each verified one; --json prints every "
    "point. `kv739 status` shows the age of the newest point.";

constexpr char kBackupVerifyHelp[] =
    "Reads every byte and compares the keys with the checksums that the "
    "replicas reported. It names each missing or corrupt file and the newest "
    "restore point that is still intact. It needs no cluster.";

constexpr char kBackupPruneHelp[] =
    "Removes only whole chains, and never the newest verified one. A chain is "
    "a full copy and the changes after it.";

constexpr char kBackupHistoryHelp[] =
    "Prints the oldest change first, with the restore points before and after "
    "it. To undo a change, restore the point before it. The exit status is 1 "
    "if the backup has no record of the key.";

constexpr char kBackupForgetHelp[] =
    "The servers stop keeping changes for the backup, and `kv739 status` stops "
    "listing it. Its files stay. Stop `kv739 backup follow` first.";

constexpr char kRestoreHelp[] =
    "Checks the files and the target before the first write. Clients cannot "
    "use the target's keys until the restore ends. Restored keys get new, "
    "higher versions. After an interruption, run the same command again. "
    "--replace does not ask for confirmation: try it with --dry-run first. "
    "--timeout is the longest time without progress (default: 60 s).";

CLI::Option* AddTextOption(CLI::App* verb, const char* name, const char* type,
                           std::string* text, const char* help) {
  return verb->add_option(name, *text, help)->type_name(type);
}

// Decimal even with leading zeros, which the names of files have.
CLI::Option* AddNumberOption(CLI::App* verb, const char* name,
                             std::optional<uint64_t>* number,
                             const char* help) {
  const auto set = [name, number](const std::string& word) {
    if (!absl::SimpleAtoi(word, &number->emplace()) || **number == 0) {
      throw CLI::ValidationError(name,
                                 "not a positive number: " + Escape(word));
    }
  };
  return verb->add_option_function<std::string>(name, set, help)
      ->type_name("N");
}

CLI::Option* AddPeriodOption(CLI::App* verb, const char* name,
                             const char* longest, std::optional<uint64_t>* ms,
                             const char* help) {
  const auto set = [name, longest, ms](const std::string& word) {
    const auto time = ParseDuration(word);
    if (!time || *time < absl::Seconds(1) || time > ParseDuration(longest)) {
      throw CLI::ValidationError(
          name, absl::StrCat("expected a time from 1s to ", longest,
                             ", with the unit s, m, h or d"));
    }
    *ms = absl::ToInt64Milliseconds(*time);
  };
  return verb->add_option_function<std::string>(name, set, help)
      ->type_name("TIME");
}

uint64_t RateArgument(const std::string& word) {
  const std::optional<uint64_t> bytes = ParseByteSize(word);
  if (bytes >= 1024U && bytes < uint64_t{1} << 50) return *bytes;
  throw CLI::ValidationError(
      "--rate", "expected at least 1K bytes per second, such as 500K or 50M");
}

uint64_t DateArgument(const std::string& word) {
  const std::string date =
      absl::StrReplaceAll(word, {{",", "."}, {"UTC", "Z"}, {"GMT", "Z"}});
  absl::Time time;
  // A space in the format also matches no space.
  for (const char* format :
       {"%Y-%m-%d%ET%H:%M:%E*S %Ez", "%Y-%m-%d %H:%M:%E*S %Ez",
        "%Y-%m-%d%ET%H:%M %Ez", "%Y-%m-%d %H:%M %Ez"}) {
    if (absl::ParseTime(format, date, &time, nullptr) &&
        time >= absl::UnixEpoch() &&
        absl::ToCivilYear(time, absl::UTCTimeZone()).year() <= 9999) {
      return absl::ToUnixMillis(time);
    }
  }
  throw CLI::ValidationError(
      "--at", absl::StrCat("'", Escape(word),
                           "' is not a date with a time zone, such as "
                           "2026-03-14T09:30:00Z or "
                           "'2026-03-14 10:30:00+01:00'"));
}

CLI::Option* AddBackupUrl(CLI::App* verb, BackupArguments* a) {
  return AddTextOption(verb, "URL", "URL", &a->url,
                       "A directory, or s3://BUCKET/PATH");
}

CLI::Option* AddTempDir(CLI::App* verb, BackupArguments* a) {
  return verb
      ->add_option("--temp-dir", a->temp_dir,
                   "For temporary files (default: $TMPDIR or /tmp)")
      ->type_name("DIR")
      ->check(CLI::ExistingDirectory);
}

// Returns the options.
std::vector<CLI::Option*> AddStorageOptions(CLI::App* verb,
                                            BackupArguments* a) {
  backup::StorageOptions& s3 = a->storage;
  return {
      AddTextOption(verb, "--key-file", "FILE", &a->key_file,
                    "Encryption key: 32 bytes, raw, hex or base64"),
      AddTextOption(verb, "--s3-endpoint", "URL", &s3.s3_endpoint,
                    "S3 server, as https://HOST[:PORT]"),
      AddTextOption(verb, "--s3-region", "REGION", &s3.s3_region,
                    "S3 region (default: us-east-1)"),
      AddTextOption(verb, "--s3-credentials", "FILE", &s3.s3_credentials_file,
                    "AWS credentials file (default: $AWS_* variables)"),
      AddTextOption(verb, "--s3-ca", "FILE", &s3.s3_ca_file,
                    "CA certificates that verify the S3 server"),
      verb->add_flag("--s3-virtual-host", s3.s3_virtual_host,
                     "Address the bucket as bucket.host")};
}

// Returns --at and --cut.
std::vector<CLI::Option*> AddPointOptions(CLI::App* verb, BackupArguments* a) {
  CLI::Option* at = verb->add_option_function<std::string>(
      "--at",
      [a](const std::string& word) { a->at_unix_ms = DateArgument(word); },
      "Use the last restore point not after DATE, such as "
      "2026-03-14T09:30:00Z (default: the newest)");
  CLI::Option* cut = AddNumberOption(verb, "--cut", &a->cut,
                                     "Use the restore point with this number");
  return {at->type_name("DATE"), cut->excludes(at)};
}

void AddSourceOptions(CLI::App* verb, BackupArguments* a) {
  AddBackupUrl(verb, a)->required();
  verb->add_option("--prefix", a->prefix, "Back up only keys with this prefix")
      ->type_name("PREFIX")
      ->check(MayBeEmpty());
  AddTextOption(verb, "--name", "NAME", &a->name,
                "Name in `kv739 status` (default: derived from URL)");
  verb->add_option_function<std::string>(
          "--rate",
          [a](const std::string& word) {
            a->bytes_per_second = RateArgument(word);
          },
          "Maximum bytes per second of a full copy, such as 50M")
      ->type_name("BYTES");
  verb->add_flag("--new-cluster", a->new_cluster,
                 "Take URL over from another cluster; pass it once");
  verb->add_flag("--plaintext", a->plaintext,
                 "Back up an encrypting cluster without --key-file");
}

CLI::Option* AddKeepOption(CLI::App* verb, BackupArguments* a,
                           const char* help) {
  return AddPeriodOption(verb, "--keep", "36500d", &a->keep_ms, help);
}

void AddCreateOptions(CLI::App* verb, BackupArguments* a) {
  AddSourceOptions(verb, a);
  verb->add_flag("--keep-feed", a->keep_feed,
                 "Make the next backup to URL incremental");
  AddTempDir(verb, a);
  AddStorageOptions(verb, a);
  verb->footer(kBackupCreateHelp);
}

void AddFollowOptions(CLI::App* verb, BackupArguments* a) {
  AddSourceOptions(verb, a);
  AddPeriodOption(verb, "--point-every", "5m", &a->point_every_ms,
                  "Time between restore points (default: 10s)");
  AddPeriodOption(verb, "--verify-every", "365d", &a->verify_every_ms,
                  "Time between comparisons with the replicas (default: 1h)");
  AddPeriodOption(verb, "--base-every", "365d", &a->base_every_ms,
                  "Time between full copies (default: 24h)");
  AddKeepOption(verb, a, "Prune after each full copy (default: keep all)");
  AddTempDir(verb, a);
  AddStorageOptions(verb, a);
  verb->footer(kBackupFollowHelp);
}

void AddListOptions(CLI::App* verb, BackupArguments* a) {
  AddBackupUrl(verb, a)->required();
  verb->add_flag("--points", a->points, "List every restore point");
  AddStorageOptions(verb, a);
}

void AddVerifyOptions(CLI::App* verb, BackupArguments* a) {
  AddBackupUrl(verb, a)->required();
  AddTempDir(verb, a);
  AddStorageOptions(verb, a);
  verb->footer(kBackupVerifyHelp);
}

void AddPruneOptions(CLI::App* verb, BackupArguments* a) {
  AddBackupUrl(verb, a)->required();
  AddKeepOption(verb, a, "Keep this much history, such as 7d (required)")
      ->required();
  verb->add_flag("--dry-run", a->dry_run, "Only show what would be removed");
  AddStorageOptions(verb, a);
  verb->footer(kBackupPruneHelp);
}

void AddHistoryOptions(CLI::App* verb, BackupArguments* a) {
  AddBackupUrl(verb, a)->required();
  AddTextOption(verb, "KEY", "KEY", &a->key, "Key name")->required();
  AddNumberOption(verb, "--limit", &a->limit,
                  "Show only the newest N changes (default: 100)");
  AddStorageOptions(verb, a);
  verb->footer(kBackupHistoryHelp);
}

void AddForgetOptions(CLI::App* verb, BackupArguments* a) {
  AddTextOption(verb, "NAME", "NAME", &a->name, "Name in `kv739 status`")
      ->required();
  verb->footer(kBackupForgetHelp);
}

void AddTargetOptions(CLI::App* verb, BackupArguments* a) {
  CLI::Option* prefix = verb->add_option("--prefix", a->prefix,
                                         "Restore only keys with this prefix")
                            ->check(MayBeEmpty());
  verb->add_option_function<std::string>(
          "--as", [a](const std::string& word) { a->as = word; },
          "Write them under this prefix instead")
      ->type_name("PREFIX")
      ->needs(prefix->type_name("PREFIX"))
      ->check(MayBeEmpty());
  const auto set_slots = [a](const std::string& word) {
    a->lost_slots = word == "lost";
    if (a->lost_slots) return;
    absl::StatusOr<std::vector<uint32_t>> slots = admin::ParseSlots(word);
    if (!slots.ok()) {
      throw CLI::ValidationError(
          "--slots", absl::StrCat(slots.status().message(), " (or `lost`)"));
    }
    a->slots = *std::move(slots);
  };
  verb->add_option_function<std::string>(
          "--slots", set_slots,
          "Restore only these slots, such as 0-99, or `lost` after a recovery")
      ->type_name("SLOTS");
  verb->add_flag("--replace", a->replace,
                 "Overwrite keys, and delete those that the point lacks");
}

void AddRestoreOptions(CLI::App* verb, BackupArguments* a) {
  AddBackupUrl(verb, a);
  const std::vector<CLI::Option*> point = AddPointOptions(verb, a);
  CLI::Option* loose = verb->add_flag(
      "--loose", a->loose, "Use the newest data of each slot; not one instant");
  for (CLI::Option* option : point) loose->excludes(option);
  AddTargetOptions(verb, a);
  CLI::Option* dry_run =
      verb->add_flag("--dry-run", a->dry_run, "Only check, and write nothing");
  verb->add_option_function<std::string>(
          "--ttl",
          [a](const std::string& word) { a->ttl_as_then = word == "as-then"; },
          "Keys expire at their original date (default), or get the time that "
          "they had left at the point")
      ->check(CLI::IsMember({"original", "as-then"}));
  verb->add_flag("--with-tokens", a->with_tokens,
                 "Also restore access tokens, even revoked ones");
  verb->add_flag("--without-namespaces", a->without_namespaces,
                 "Do not create the namespaces that the backup has");
  verb->add_flag("--keep-closed", a->keep_closed,
                 "After --await-restore: wait for another restore");
  verb->add_flag(
          "--open", a->open,
          "After --await-restore: serve clients even after a partial restore")
      ->excludes("--keep-closed");
  AddNumberOption(verb, "--version-floor", &a->version_floor,
                  "Make all new versions higher than N");
  verb->add_flag_callback(
          "--abandon", [a] { a->verb = BackupVerb::kAbandon; },
          "Abort the unfinished restore; needs no URL")
      ->excludes(dry_run);
  AddTempDir(verb, a);
  AddStorageOptions(verb, a);
  verb->footer(kRestoreHelp);
}

void AddStandbyFollowOptions(CLI::App* verb, BackupArguments* a) {
  AddBackupUrl(verb, a)->required();
  verb->add_flag("--replace", a->replace,
                 "Replace the keys of a demoted cluster");
  AddNumberOption(verb, "--discard-after", &a->discard_after,
                  "Discard the state of point N, and the writes since")
      ->needs("--replace");
  AddTempDir(verb, a);
  AddStorageOptions(verb, a);
  verb->footer(
      "Runs until SIGTERM or until the cluster is promoted, and then exits "
      "with status 0. It retries while the cluster or the storage is "
      "unavailable; with --timeout, only once it has started. The standby "
      "serves no keys, and has its primary's tokens.");
}

void AddPromoteOptions(CLI::App* verb, BackupArguments* a) {
  AddBackupUrl(verb, a)->required();
  AddNumberOption(verb, "--at-least", &a->at_least,
                  "Require the restore point that `demote` has printed");
  verb->add_flag(
      "--force", a->force,
      "Open the newest intact point, even if the primary seems to run");
  verb->add_flag("--incomplete", a->incomplete,
                 "Even if the standby is between two restore points");
  AddTempDir(verb, a);
  AddStorageOptions(verb, a);
  verb->footer(
      "This command cannot stop the old primary: demote or stop it first. "
      "It waits for files that are late, up to --timeout (default: 60 s). "
      "After an interruption, run the same command again.");
}

void AddDemoteOptions(CLI::App* verb, BackupArguments* a) {
  CLI::Option* url = AddBackupUrl(verb, a);
  verb->add_flag("--undo", a->undo, "Serve keys again")->excludes(url);
  AddStorageOptions(verb, a);
  verb->footer(
      "With URL, it waits for a restore point that has every acknowledged "
      "write, and prints its number. --timeout limits that wait (default: 60 "
      "s).");
}

void CheckRestoreArguments(const CLI::App& verb, const BackupArguments& a) {
  if (a.url.empty()) throw CLI::RequiredError("URL");
  // An unset variable of a script must not make it delete all other keys.
  if (a.replace && verb.count("--prefix") > 0 &&
      a.as.value_or(a.prefix).empty()) {
    throw CLI::ValidationError(
        "--replace with an empty prefix would replace all keys; omit --prefix "
        "and --as to do that");
  }
}

Action BackupAction(BackupArguments arguments) {
  return [arguments = std::move(arguments)](Context& context) {
    if (context.in_shell || !context.io.backup) {
      return context.Fail(kUsage,
                          "backup, restore and export --from are not available "
                          "in the shell; run them as `kv739 COMMAND`");
    }
    if (!context.options.key_namespace.empty()) {
      return context.Fail(kUsage,
                          "backup, restore and export --from work with full "
                          "keys; omit --namespace");
    }
    return context.io.backup(context, arguments);
  };
}

void AddBackupVerb(Command* parent, const char* name, BackupVerb kind,
                   void (*add_options)(CLI::App*, BackupArguments*),
                   const char* what, Examples examples) {
  auto* const a = parent->Keep<BackupArguments>();
  a->verb = kind;
  Command* verb = parent->Add(name, what, std::move(examples));
  add_options(verb, a);
  verb->callback([verb, a] {
    if (a->verb == BackupVerb::kRestore) CheckRestoreArguments(*verb, *a);
    verb->Choose(BackupAction(*a));
  });
}

}  // namespace

ExportFrom AddExportFromOptions(Command* verb) {
  auto* const a = verb->Keep<BackupArguments>();
  a->verb = BackupVerb::kExport;
  CLI::Option* from =
      AddTextOption(verb, "--from", "URL", &a->url,
                    "Read one instant from a backup; needs no cluster")
          ->excludes("--stale");
  for (CLI::Option* option : AddPointOptions(verb, a)) option->needs(from);
  AddTempDir(verb, a)->needs(from);
  for (CLI::Option* option : AddStorageOptions(verb, a)) {
    option->needs(from);
  }
  return [a](const ExportArguments& output) {
    a->output = output;
    return a->url.empty() ? nullptr : BackupAction(*a);
  };
}

void AddBackup(Command* app) {
  Command* backup = app->AddParent("backup", "Create, check and prune backups");
  backup->footer(kBackupHelp);
  AddBackupVerb(
      backup, "create", BackupVerb::kCreate, AddCreateOptions,
      "Back up one instant of the running cluster",
      {"kv739 backup create backups/main",
       "kv739 backup create backups/main --keep-feed --key-file backup.key",
       "kv739 backup create s3://backups/main --s3-endpoint "
       "https://s3.example.com"});
  AddBackupVerb(backup, "follow", BackupVerb::kFollow, AddFollowOptions,
                "Back up continuously",
                {"kv739 backup follow backups/main --keep 7d"});
  AddBackupVerb(backup, "list", BackupVerb::kList, AddListOptions,
                "List a backup's chains and restore points",
                {"kv739 backup list backups/main"});
  AddBackupVerb(backup, "verify", BackupVerb::kVerify, AddVerifyOptions,
                "Check a backup (exit status 4 if it is corrupt)",
                {"kv739 backup verify backups/main"});
  AddBackupVerb(backup, "prune", BackupVerb::kPrune, AddPruneOptions,
                "Remove old restore points",
                {"kv739 backup prune backups/main --keep 7d"});
  AddBackupVerb(backup, "history", BackupVerb::kHistory, AddHistoryOptions,
                "Show when a key changed",
                {"kv739 backup history backups/main orders/17"});
  AddBackupVerb(backup, "forget", BackupVerb::kForget, AddForgetOptions,
                "Remove a backup's name from the cluster",
                {"kv739 backup forget main"});
}

void AddStandby(Command* app) {
  Command* standby = app->AddParent(
      "standby", "Keep a second cluster ready, and switch to it");
  AddBackupVerb(standby, "follow", BackupVerb::kStandbyFollow,
                AddStandbyFollowOptions,
                "Keep this cluster at a backup's newest restore point",
                {"kv739 standby follow backups/main"});
  AddBackupVerb(standby, "promote", BackupVerb::kPromote, AddPromoteOptions,
                "Make this standby serve clients",
                {"kv739 standby promote backups/main --at-least 812"});
  AddBackupVerb(standby, "demote", BackupVerb::kDemote, AddDemoteOptions,
                "Stop serving clients, for a planned switch",
                {"kv739 standby demote backups/main"});
}

void AddRestore(Command* app) {
  AddBackupVerb(
      app, "restore", BackupVerb::kRestore, AddRestoreOptions,
      "Write a restore point into the cluster",
      {"kv739 restore backups/main",
       "kv739 restore backups/main --at 2026-03-14T09:30:00Z --replace",
       "kv739 restore backups/main --cut 12 --prefix orders/ --as old/orders/",
       "kv739 restore --abandon"});
}

}  // namespace kv739::command

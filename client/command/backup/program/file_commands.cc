// backup list, verify, prune and history.
#include <algorithm>
#include <limits>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/backup/files/chain_list.h"
#include "client/backup/files/history.h"
#include "client/backup/files/prune.h"
#include "client/backup/files/verify.h"
#include "client/command/backup/program/commands.h"
#include "client/command/report/table.h"
#include "kv/text/operation_json.h"

namespace kv739::command {
namespace {

using backup::ChainInfo;
using backup::FileName;
using backup::KeyChange;
using backup::VerifyResult;

constexpr Table::Align kRight = Table::Align::kRight;

std::string DateCell(const std::optional<FileName>& point) {
  return point ? backup::FormatDate(point->unix_ms) : "-";
}

std::string CutCell(const std::optional<FileName>& point) {
  return point ? absl::StrCat(point->number) : "-";
}

Json DateJson(const std::optional<uint64_t>& unix_ms) {
  return unix_ms ? Json(backup::FormatDate(*unix_ms)) : Json();
}

std::string SizeText(uint64_t bytes) {
  return Bytes(static_cast<double>(bytes));
}

absl::Status NoBackupAt(const BackupJob& job) {
  return absl::NotFoundError(absl::StrCat("there is no backup at ", job.url()));
}

// Warns of all but the last, and returns that one.
absl::Status LastError(const std::vector<absl::Status>& errors,
                       Reporter& reporter) {
  for (size_t i = 0; i + 1 < errors.size(); ++i) {
    reporter.Warn(errors[i].message());
  }
  return errors.empty() ? absl::OkStatus() : errors.back();
}

// ---- list ----

std::string ChainTable(const std::vector<ChainInfo>& chains, bool color) {
  Table table({{"NAME"},
               {"PREFIX"},
               {"CUTS"},
               {"FIRST POINT"},
               {"LAST POINT"},
               {"VERIFIED"},
               {"SIZE", kRight},
               {"CHAIN"}});
  for (const ChainInfo& chain : chains) {
    std::string cuts = CutCell(chain.first_point);
    if (chain.points > 1)
      absl::StrAppend(&cuts, "-", CutCell(chain.last_point));
    const auto known = [&chain](const std::string& cell) {
      return chain.error.ok() ? cell : "?";
    };
    table.Add(
        {known(chain.name), known(chain.prefix.empty() ? "-" : chain.prefix),
         cuts, DateCell(chain.first_point), DateCell(chain.last_point),
         known(chain.verified_unix_ms ? "yes" : "no"), SizeText(chain.bytes),
         chain.folder},
        chain.error.ok() ? Color::kNone : Color::kRed);
  }
  return table.Format(color);
}

Json ChainJson(const ChainInfo& chain) {
  Json json = {{"chain", chain.folder},
               {"points", chain.points},
               {"first_point", PointJson(chain.first_point)},
               {"last_point", PointJson(chain.last_point)},
               {"files", chain.files},
               {"bytes", chain.bytes}};
  if (!chain.error.ok()) {
    json["error"] = std::string(chain.error.message());
    return json;
  }
  json["name"] = chain.name;
  json["prefix"] = ValueJson(chain.prefix);
  json["generation"] = HexId(chain.generation);
  json["verified_date"] = DateJson(chain.verified_unix_ms);
  return json;
}

void ShowList(const BackupJob& job, const std::vector<ChainInfo>& chains,
              const std::vector<FileName>& points,
              const std::optional<FileName>& newest) {
  const Context& context = job.reporter.context();
  Json json = {{"url", job.url()},
               {"newest_point", PointJson(newest)},
               {"chains", Json::array()}};
  for (const ChainInfo& chain : chains) {
    json["chains"].push_back(ChainJson(chain));
  }
  if (!job.arguments.points) {
    return job.reporter.Show(ChainTable(chains, context.UseColor()), json);
  }
  Table table({{"CUT", kRight}, {"DATE"}, {"CHAIN"}});
  Json& rows = json["points"] = Json::array();
  for (const FileName& point : points) {
    if (context.options.json) {
      rows.push_back(PointJson(point));
      rows.back()["chain"] = point.chain;
    } else {
      table.Add({CutCell(point), DateCell(point), point.chain});
    }
  }
  job.reporter.Show(table.Format(context.UseColor()), json);
}

// ---- verify ----

std::string VerifyText(const VerifyResult& result) {
  std::string text;
  for (const VerifyResult::Problem& problem : result.problems) {
    if (problem.file.empty()) continue;
    absl::StrAppend(&text, PrintableLine(problem.error.message()), "\n");
  }
  for (const std::string& note : result.notes) {
    absl::StrAppend(&text, "note: ", PrintableLine(note), "\n");
  }
  if (result.points == 0) return text;
  absl::StrAppend(
      &text, "read ", Count(result.files, "file"), " (", SizeText(result.bytes),
      ") in ", Count(result.chains, "chain"),
      "\nintact restore points: ", result.whole_points, " of ", result.points,
      "\nmatching checksums of the replicas: ", result.comparisons, "\n");
  if (const auto& newest = result.newest_whole_point) {
    absl::StrAppend(&text, "newest intact: ",
                    PointText(newest->number, newest->unix_ms), "\n");
  }
  return result.problems.empty() ? text + "the backup is good\n" : text;
}

Json VerifyJson(const VerifyResult& result) {
  Json problems = Json::array();
  for (const VerifyResult::Problem& problem : result.problems) {
    problems.push_back({{"file", problem.file},
                        {"error", std::string(problem.error.message())}});
  }
  return {{"good", result.problems.empty()},
          {"problems", problems},
          {"notes", result.notes},
          {"newest_intact_point", PointJson(result.newest_whole_point)},
          {"chains", result.chains},
          {"points", result.points},
          {"intact_points", result.whole_points},
          {"files", result.files},
          {"bytes", result.bytes},
          {"checksums", result.comparisons},
          {"keys", result.keys}};
}

// ---- history ----

const char* ChangeName(const KeyChange& change) {
  if (change.in_base) {
    return change.kind == backup::Record::Kind::kDelete ? "absent" : "copied";
  }
  switch (change.kind) {
    case backup::Record::Kind::kPut:
      return "put";
    case backup::Record::Kind::kDelete:
      return "delete";
    case backup::Record::Kind::kExpired:
      return "expired";
    case backup::Record::Kind::kTouched:
      return "touched";
  }
  return "";
}

bool LeavesValue(const KeyChange& change) {
  return backup::Record{.kind = change.kind}.exists();
}

std::string HistoryTable(const std::vector<KeyChange>& changes, bool color) {
  constexpr size_t kValueBytes = 40;
  Table table({{"CHANGE"},
               {"CUT BEFORE", kRight},
               {"DATE BEFORE"},
               {"CUT AFTER", kRight},
               {"DATE AFTER"},
               {"VALUE"}});
  for (const KeyChange& change : changes) {
    std::string value = change.value.substr(0, kValueBytes);
    if (change.value.size() > kValueBytes) value += "...";
    if (change.type != kv::ValueType::kBytes) {
      value = TypePlaceholder(change.type);
    }
    table.Add({ChangeName(change), CutCell(change.point_before),
               DateCell(change.point_before), CutCell(change.first_point),
               DateCell(change.first_point), std::move(value)});
  }
  return table.Format(color);
}

Json ChangeJson(const KeyChange& change) {
  Json json = {{"change", ChangeName(change)},
               {"point_before", PointJson(change.point_before)},
               {"point_after", PointJson(change.first_point)},
               {"chain", change.chain}};
  if (LeavesValue(change)) {
    json["version"] = absl::StrCat(change.version);
    json["value"] = ValueJson(change.value);
    AddAttributes(change, &json);
    json["expires"] = DateJson(change.expires_unix_ms);
  }
  return json;
}

}  // namespace

absl::Status RunList(const BackupJob& job) {
  const absl::StatusOr<backup::Catalog> catalog = job.repository.List();
  if (!catalog.ok()) return catalog.status();
  auto chains = backup::ListChains(&job.repository, *catalog,
                                   job.reporter.ProgressOfReading("reading"));
  if (!chains.ok()) return chains.status();
  if (chains->empty()) return NoBackupAt(job);
  const std::vector<FileName> points = catalog->Points();
  std::vector<absl::Status> errors;
  for (ChainInfo& chain : *chains) {
    if (!chain.error.ok()) errors.push_back(chain.error);
    if (chain.missing_file.empty() || !chain.verified_unix_ms) continue;
    chain.verified_unix_ms.reset();
    errors.push_back(absl::DataLossError(
        absl::StrCat("backup file ", chain.missing_file,
                     " is missing; run `kv739 backup verify`")));
  }
  ShowList(job, *chains, points, catalog->Newest(points));
  if (errors.empty() && points.empty()) {
    return absl::NotFoundError("the backup has no restore point yet");
  }
  return LastError(errors, job.reporter);
}

absl::Status RunVerify(const BackupJob& job) {
  backup::VerifyOptions options;
  options.progress = job.reporter.ProgressOfReading("verifying");
  options.wait_for_writer = [] { absl::SleepFor(absl::Seconds(1)); };
  const absl::StatusOr<VerifyResult> result =
      backup::VerifyBackup(&job.repository, &job.scratch, options);
  if (!result.ok()) return result.status();
  job.reporter.Show(VerifyText(*result), VerifyJson(*result));
  if (result->problems.empty()) return absl::OkStatus();
  const auto files = std::count_if(
      result->problems.begin(), result->problems.end(),
      [](const VerifyResult::Problem& each) { return !each.file.empty(); });
  if (files == 0) {
    return absl::NotFoundError(result->problems.front().error.message());
  }
  return absl::DataLossError(absl::StrCat("the backup at ", job.url(), " has ",
                                          Count(files, "problem"),
                                          "; make a new backup now"));
}

absl::Status RunPrune(const BackupJob& job) {
  backup::PruneOptions options;
  options.now_unix_ms = absl::ToUnixMillis(absl::Now());
  options.keep_ms = job.arguments.keep_ms.value();
  options.dry_run = job.arguments.dry_run;
  const absl::StatusOr<backup::PruneResult> result =
      backup::Prune(&job.repository, options);
  if (!result.ok()) return result.status();
  if (result->kept_chains == 0 && result->files == 0) return NoBackupAt(job);
  for (const std::string& line : result->warnings) job.reporter.Warn(line);
  job.reporter.context().changed = !options.dry_run && result->files > 0;
  const char* const did =
      options.dry_run ? "dry run: would remove " : "removed ";
  if (!job.reporter.context().options.json) {
    for (const std::string& chain : result->chains) {
      job.reporter.Note(absl::StrCat(did, "the chain ", chain));
    }
  }
  job.reporter.Confirm(
      absl::StrCat(did, Count(result->files, "file"), " (",
                   SizeText(result->bytes), "); ",
                   Count(result->kept_chains, "chain"), " left"),
      {{"dry_run", options.dry_run},
       {"removed_chains", result->chains},
       {"files", result->files},
       {"bytes", result->bytes},
       {"kept_chains", result->kept_chains}});
  return absl::OkStatus();
}

absl::Status RunHistory(const BackupJob& job) {
  const std::string& key = job.arguments.key;
  backup::HistoryOptions options;
  options.limit =
      std::min<uint64_t>(job.arguments.limit.value_or(options.limit),
                         std::numeric_limits<int32_t>::max());
  options.progress = job.reporter.ProgressOfReading("reading");
  const absl::StatusOr<backup::KeyHistory> history =
      backup::ReadKeyHistory(&job.repository, key, options);
  if (!history.ok()) return history.status();
  Json changes = Json::array();
  for (const KeyChange& change : history->changes) {
    changes.push_back(ChangeJson(change));
  }
  const bool color = job.reporter.context().UseColor();
  job.reporter.Show(
      changes.empty() ? "" : HistoryTable(history->changes, color),
      {{"key", ValueJson(key)},
       {"changes", changes},
       {"truncated", history->truncated},
       {"complete", history->errors.empty()}});
  if (history->truncated) {
    job.reporter.Note("older changes are not shown; see --limit");
  }
  if (changes.empty() && history->errors.empty()) {
    return absl::NotFoundError(absl::StrCat(
        "the backup has no record of the key '", Escape(key), "'",
        history->chains == 0 ? ": it covers only another prefix" : ""));
  }
  return LastError(history->errors, job.reporter);
}

}  // namespace kv739::command

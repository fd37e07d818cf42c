#include "client/command/backup/program/reporter.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "client/command/backup/program/stop_signal.h"
#include "client/command/base/json_line.h"

namespace kv739::command {
namespace {

using Phase = backup::Progress::Phase;

const char* ActivityOf(Phase phase) {
  switch (phase) {
    case Phase::kCopying:
      return "copying";
    case Phase::kVerifying:
      return "verifying";
    case Phase::kWriting:
      return "writing";
    case Phase::kDeleting:
      return "deleting";
    case Phase::kCounting:
      return "waiting for the replicas' checksums";
    case Phase::kFollowing:
      return "following";
  }
  return "";
}

// " [#####...............]  25 %", or nothing without a total.
std::string ProgressBar(uint64_t done, uint64_t total) {
  constexpr uint64_t kWidth = 20;
  if (total == 0) return "";
  const uint64_t percent = std::min(done, total) * 100 / total;
  std::string bar(percent * kWidth / 100, '#');
  bar.resize(kWidth, '.');
  return absl::StrFormat(" [%s] %3d %%", bar, percent);
}

int ExitOfError(const absl::Status& error) {
  switch (error.code()) {
    case absl::StatusCode::kInvalidArgument:
      return kUsage;
    case absl::StatusCode::kUnavailable:
    case absl::StatusCode::kDeadlineExceeded:
      return kUnreachable;
    case absl::StatusCode::kDataLoss:
      return kDegraded;
    case absl::StatusCode::kCancelled:
      return StopSignal() != 0 ? kSignaled + StopSignal() : int{kNo};
    default:
      return kNo;
  }
}

}  // namespace

void Reporter::Show(const std::string& text, const Json& json) {
  line_.Clear();
  context_.io.out << (context_.options.json ? JsonLine(json) : text)
                  << std::flush;
}

void Reporter::Confirm(const std::string& line, const Json& json) {
  if (context_.options.json) return Show("", json);
  Note(line);
}

void Reporter::Note(absl::string_view line) {
  line_.Clear();
  context_.io.err << PrintableLine(line) + "\n" << std::flush;
}

void Reporter::Warn(absl::string_view line) {
  Note(absl::StrCat("kv739: warning: ", line));
}

int Reporter::Fail(const absl::Status& error) {
  Note(absl::StrCat("kv739: ", error.message()));
  return ExitOfError(error);
}

void Reporter::ShowProgress(const backup::Progress& progress) {
  if (!line_.Due()) return;
  std::string line =
      ActivityOf(progress.phase) + ProgressBar(progress.done, progress.total);
  if (progress.keys > 0) {
    absl::StrAppend(&line, "  ", Count(progress.keys, "key"), ", ",
                    Bytes(static_cast<double>(progress.bytes)));
  }
  line_.Show(line);
}

void Reporter::ShowState(const std::string& line) {
  if (line_.Due()) line_.Show(line);
}

backup::ReadProgress Reporter::ProgressOfReading(const char* activity) {
  return [this, activity](uint64_t done, uint64_t total) {
    if (line_.Due()) line_.Show(activity + ProgressBar(done, total));
    return StopSignal() == 0;
  };
}

std::string PrintableLine(absl::string_view line) {
  // Parts of it are escaped already, and keep their single backslashes.
  return absl::StrReplaceAll(Escape(line), {{"\\\\", "\\"}});
}

std::string PointText(uint64_t number, uint64_t unix_ms) {
  return absl::StrCat("restore point ", number, " (",
                      backup::FormatDate(unix_ms), ")");
}

Json PointJson(uint64_t number, uint64_t unix_ms) {
  return {{"cut", number},
          {"date", backup::FormatDate(unix_ms)},
          {"unix_ms", unix_ms}};
}

Json PointJson(const std::optional<backup::FileName>& point) {
  return point ? PointJson(point->number, point->unix_ms) : Json();
}

}  // namespace kv739::command

// What the backup commands print: results, notes, errors and the progress bar.
#ifndef KV739_CLIENT_COMMAND_BACKUP_PROGRAM_REPORTER_H_
#define KV739_CLIENT_COMMAND_BACKUP_PROGRAM_REPORTER_H_

#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "client/backup/environment.h"
#include "client/backup/files/manifest.h"
#include "client/backup/files/read_progress.h"
#include "client/command/base/context.h"
#include "client/command/base/progress.h"

namespace kv739::command {

using Json = nlohmann::ordered_json;

class Reporter {
 public:
  Reporter(Context* context, bool wants_progress)
      : context_(*context), line_(*context, wants_progress) {}

  Context& context() const { return context_; }

  // On standard output: `json` with --json, otherwise `text`.
  void Show(const std::string& text, const Json& json);
  // The same for a result that is no data: `line` goes to standard error.
  void Confirm(const std::string& line, const Json& json);
  // On standard error, also with --json.
  void Note(absl::string_view line);
  void Warn(absl::string_view line);
  // Prints the error, and returns its exit code.
  int Fail(const absl::Status& error);

  void ShowProgress(const backup::Progress& progress);
  void ShowState(const std::string& line);  // in place of the bar
  // Shows a bar, and cancels the work after a stop signal.
  backup::ReadProgress ProgressOfReading(const char* activity);
  void ClearProgress() { line_.Clear(); }

 private:
  Context& context_;
  ProgressLine line_;
};

// Messages can quote names from files and from other programs.
std::string PrintableLine(absl::string_view line);

// "restore point 12 (2026-03-14T09:30:00.000Z)"
std::string PointText(uint64_t number, uint64_t unix_ms);
Json PointJson(uint64_t number, uint64_t unix_ms);
Json PointJson(const std::optional<backup::FileName>& point);  // none: null

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BACKUP_PROGRAM_REPORTER_H_

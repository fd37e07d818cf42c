// What the server says: one line per event on standard error, with time,
// level and the node's address; or one JSON object a line.
//
//   2026-01-31T12:00:00.123Z info  localhost:50051 group 3: leader in term 7
//   {"time":"2026-01-31T12:00:00.123Z","level":"info","node":"...","message":"..."}
//
// A line is written with one call and holds no control characters, so that
// lines of several processes or hostile input do not mix. Keys and values of
// users are never logged at info or above, and below it only as
// LoggableKey().
//
// Any thread. Before StartLogging(), lines go to standard error as text at
// info.
//
// A program that serves calls StartLogWriter() first: from then on nobody waits
// for whoever reads standard error. Lines that find no room are dropped, and
// the log says how many once there is some. Such a program ends by FlushLog()
// or ExitAtOnce(), and its last lines are out before it is gone.
#ifndef KV739_SERVER_LOGGING_H_
#define KV739_SERVER_LOGGING_H_

#include <atomic>
#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "server/base/clock.h"

namespace kv739::server {

enum class LogLevel : uint8_t { kTrace, kDebug, kInfo, kWarn, kError };

struct LogOptions {
  std::string level = "info";   // as Settings::log_level
  std::string format = "text";  // as Settings::log_format
  std::string node;             // host:port; left out when empty
};

// INVALID_ARGUMENT for a word that is not known; nothing is changed then.
// Also takes over what gRPC has to say (its errors and warnings).
absl::Status StartLogging(const LogOptions& options);

// Leaves all writing to standard error to a thread of its own (log_writer.h),
// for good; once. What libraries print there comes as lines of the log, and a
// fatal signal waits for the last lines. Before other threads are started.
void StartLogWriter();
// Text that is no line of the log, such as a complaint about the command line;
// as it is, in the order of the log's lines.
void PrintError(absl::string_view text);
// Lines that were dropped since the start of the process.
uint64_t LogLinesDropped();
// Before the process ends: waits for the last lines while somebody reads them,
// see LogWriter::WaitUntilWritten().
void FlushLog();
// Ends the process now, with its log and without anything else.
[[noreturn]] void ExitAtOnce(int code);

bool LogEnabled(LogLevel level);
void Log(LogLevel level, absl::string_view message);

// LogInfo("group ", id, ": ", what): pieces as absl::StrCat takes them, put
// together only when the level is on.
template <typename... Pieces>
void LogPieces(LogLevel level, const Pieces&... pieces) {
  if (LogEnabled(level)) Log(level, absl::StrCat(pieces...));
}
template <typename... Pieces>
void LogDebug(const Pieces&... pieces) {
  LogPieces(LogLevel::kDebug, pieces...);
}
template <typename... Pieces>
void LogInfo(const Pieces&... pieces) {
  LogPieces(LogLevel::kInfo, pieces...);
}
template <typename... Pieces>
void LogWarn(const Pieces&... pieces) {
  LogPieces(LogLevel::kWarn, pieces...);
}
template <typename... Pieces>
void LogError(const Pieces&... pieces) {
  LogPieces(LogLevel::kError, pieces...);
}

// A key as it may appear in a debug line: its length and hash, not itself.
std::string LoggableKey(absl::string_view key);

// For an event that may come very often: lets one line through per interval
// and counts the others, of which the next line tells. One object per event
// (a static one, or a member). Any thread, no lock.
class LogLimit {
 public:
  explicit LogLimit(uint64_t interval_s, const Clock* clock = Clock::Real())
      : interval_nanos_(interval_s * 1'000'000'000), clock_(clock) {}

  template <typename... Pieces>
  void Log(LogLevel level, const Pieces&... pieces) {
    uint64_t left_out = 0;
    if (!LogEnabled(level) || !Admit(&left_out)) return;
    if (left_out == 0) {
      server::Log(level, absl::StrCat(pieces...));
    } else {
      server::Log(level, absl::StrCat(pieces..., " (", left_out,
                                      " similar suppressed)"));
    }
  }

  // True when a line may be written now; how many were not since the last.
  bool Admit(uint64_t* left_out);

 private:
  const uint64_t interval_nanos_;
  const Clock* const clock_;
  std::atomic<uint64_t> next_nanos_{0};
  std::atomic<uint64_t> left_out_{0};
};

}  // namespace kv739::server

#endif  // KV739_SERVER_LOGGING_H_

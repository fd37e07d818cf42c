// What the server says: one line per event on standard error, with time,
// level and the node's address; or one JSON object a line.
//
//   2026-01-31T12:00:00.123Z info  a:1 group 3: the leader is b:1, term 7
//   {"time":"...","level":"info","node":"a:1","message":"group 3: the ...",
//    "group":3,"peer":"b:1","term":7,"type":"leader"}
//
// A line is written with one call and holds no control characters, so that
// lines of several processes or hostile input do not mix. Keys and values of
// users are never logged.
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
#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "raft/types.h"
#include "server/base/clock.h"

namespace kv739::server {

enum class LogLevel : uint8_t { kTrace, kDebug, kInfo, kWarn, kError };

// What a line is about, for filtering. kEventTypes (kv/base/event_types.h) has
// the names, in this order.
enum class EventType : uint8_t {
  kServer,      // started, stopped, unreachable, reachable again
  kLeader,      // elections and leadership transfers
  kMembership,  // servers, replicas and groups are added and removed
  kMove,        // slot migration
  kSnapshot,
  kStorage,  // disk space, corruption, consistency checks
  kBackup,   // and restore
  kSecurity,
  kSlow,  // slow requests
  kOther,
};

struct LogOptions {
  std::string level = "info";   // as Settings::log_level
  std::string format = "text";  // as Settings::log_format
  std::string node;             // host:port; left out when empty
};

// INVALID_ARGUMENT for a word that is not known; nothing is changed then.
// Also takes over what gRPC has to say (its errors and warnings).
absl::Status StartLogging(const LogOptions& options);
// Changes only the level, with the same error.
absl::Status SetLogLevel(absl::string_view name);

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

// Sets where ServerName() finds addresses; null for nowhere. `address_of`
// returns "" for an unknown server, and must neither block nor log.
void SetServerAddresses(std::function<std::string(raft::NodeId)> address_of);
// "host:port" for messages, or "node ID" if the address is unknown.
std::string ServerName(raft::NodeId id);
// "host:port (node ID)", for messages about two servers with one address.
std::string ServerNameAndId(raft::NodeId id);

// A field of a JSON line that adds nothing to the text. `name` is a literal.
struct LogField {
  LogField(absl::string_view field, absl::string_view text)
      : name(field), value(text) {}
  LogField(absl::string_view field, uint64_t number)
      : name(field), value(absl::StrCat(number)), is_number(true) {}

  absl::string_view name;
  std::string value;
  bool is_number = false;
};

// The text and the fields of one line. Pieces are what absl::StrCat accepts,
// LogField, and these:
//
//   piece           text            field
//   raft::GroupId   "group 3"       "group":3
//   raft::Term      "term 7"        "term":7
//   raft::NodeId    ServerName()    "peer":"host:port"
//   EventType       none            "type":"leader"; the default is "other"
//
// Of several fields with one name, the first counts.
class LogRecord {
 public:
  template <typename... Pieces>
  LogRecord& Add(const Pieces&... pieces) {
    (AddPiece(pieces), ...);
    return *this;
  }
  // `suppressed`: similar lines that a LogLimit has left out before this one.
  void Write(LogLevel level, uint64_t suppressed = 0);

 private:
  void AddPiece(const absl::AlphaNum& piece);
  void AddPiece(raft::GroupId group);
  void AddPiece(raft::Term term);
  void AddPiece(raft::NodeId peer);
  void AddPiece(const LogField& field);
  void AddPiece(EventType type) { type_ = type; }
  bool Has(absl::string_view name) const;

  std::string text_;
  std::vector<LogField> fields_;
  EventType type_ = EventType::kOther;
};

bool LogEnabled(LogLevel level);

// LogInfo(group, ": ", peer, " is slow"): the pieces of a LogRecord, put
// together only when the level is on.
template <typename... Pieces>
void Log(LogLevel level, const Pieces&... pieces) {
  if (LogEnabled(level)) LogRecord().Add(pieces...).Write(level);
}
template <typename... Pieces>
void LogDebug(const Pieces&... pieces) {
  Log(LogLevel::kDebug, pieces...);
}
template <typename... Pieces>
void LogInfo(const Pieces&... pieces) {
  Log(LogLevel::kInfo, pieces...);
}
template <typename... Pieces>
void LogWarn(const Pieces&... pieces) {
  Log(LogLevel::kWarn, pieces...);
}
template <typename... Pieces>
void LogError(const Pieces&... pieces) {
  Log(LogLevel::kError, pieces...);
}

// For an event that may come very often: lets `burst` lines through at once,
// then one per interval, and counts the others, of which the next line tells.
// One object per event (a static one, or a member). Any thread, no lock.
class LogLimit {
 public:
  explicit LogLimit(uint64_t interval_s, const Clock* clock = Clock::Real(),
                    uint64_t burst = 1)
      : interval_nanos_(interval_s * 1'000'000'000),
        burst_nanos_((burst - 1) * interval_nanos_),
        clock_(clock) {}

  template <typename... Pieces>
  void Log(LogLevel level, const Pieces&... pieces) {
    uint64_t left_out = 0;
    if (!LogEnabled(level) || !Admit(&left_out)) return;
    LogRecord().Add(pieces...).Write(level, left_out);
  }

  // True when a line may be written now; how many were not since the last.
  bool Admit(uint64_t* left_out);

 private:
  const uint64_t interval_nanos_;
  const uint64_t burst_nanos_;
  const Clock* const clock_;
  std::atomic<uint64_t> next_nanos_{0};
  std::atomic<uint64_t> left_out_{0};
};

}  // namespace kv739::server

#endif  // KV739_SERVER_LOGGING_H_

#include "server/log/logging.h"

#include <grpc/support/log.h>
#include <spdlog/formatter.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <memory>
#include <mutex>
#include <utility>

#include "absl/strings/ascii.h"
#include "server/log/log_memory.h"
#include "server/log/log_writer.h"
#include "server/log/standard_streams.h"

namespace kv739::server {
namespace {

constexpr std::array<absl::string_view, 5> kLevelNames = {
    "trace", "debug", "info", "warn", "error"};

spdlog::level::level_enum ToSpdlog(LogLevel level) {
  static_assert(static_cast<int>(LogLevel::kTrace) == spdlog::level::trace &&
                static_cast<int>(LogLevel::kError) == spdlog::level::err);
  return static_cast<spdlog::level::level_enum>(level);
}

int64_t UnixMillis(spdlog::log_clock::time_point time) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(
             time.time_since_epoch())
      .count();
}

// "2026-01-31T12:00:00.123Z"
std::string FormatTime(spdlog::log_clock::time_point time) {
  const int64_t millis = UnixMillis(time);
  const std::time_t seconds = millis / 1000;
  std::tm parts;
  ::gmtime_r(&seconds, &parts);
  char text[40];
  const size_t n =
      std::strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%S", &parts);
  return absl::StrCat(absl::string_view(text, n), ".",
                      absl::Dec(millis % 1000, absl::kZeroPad3), "Z");
}

// With \n, \xNN and so on for control characters; `json` also \" and the
// \u00NN that JSON wants. Bytes from 0x80 on are kept: UTF-8.
std::string Escape(absl::string_view text, bool json) {
  std::string out;
  out.reserve(text.size());
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '\n') {
      out += "\\n";
    } else if (json && (c == '"' || c == '\\')) {
      out += '\\';
      out += c;
    } else if (byte < 0x20 || byte == 0x7f) {
      absl::StrAppend(&out, json ? "\\u00" : "\\x",
                      absl::Hex(byte, absl::kZeroPad2));
    } else {
      out += c;
    }
  }
  return out;
}

// Length of the UTF-8 character that `text` begins with; 0 when it is none
// (Unicode standard, table 3-7: no overlong forms, no surrogates).
size_t Utf8Length(absl::string_view text) {
  const auto at = [&](size_t i) {
    return i < text.size() ? static_cast<unsigned char>(text[i]) : 0;
  };
  const int first = at(0);
  const size_t length = first < 0x80                     ? 1
                        : first >= 0xc2 && first <= 0xdf ? 2
                        : first >= 0xe0 && first <= 0xef ? 3
                        : first >= 0xf0 && first <= 0xf4 ? 4
                                                         : 0;
  for (size_t i = 1; i < length; ++i) {
    if (at(i) >> 6 != 0x2) return 0;
  }
  const int second = at(1);
  if ((first == 0xe0 && second < 0xa0) || (first == 0xed && second > 0x9f) ||
      (first == 0xf0 && second < 0x90) || (first == 0xf4 && second > 0x8f)) {
    return 0;
  }
  return length;
}

// JSON may hold nothing else: bytes that are no UTF-8 become "?".
std::string ToUtf8(absl::string_view text) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const size_t length = Utf8Length(text);
    if (length == 0) {
      out += '?';
      text.remove_prefix(1);
    } else {
      out.append(text.data(), length);
      text.remove_prefix(length);
    }
  }
  return out;
}

std::string JsonString(absl::string_view text) {
  return absl::StrCat("\"", ToUtf8(Escape(text, true)), "\"");
}

// Puts time, level and node before a payload that LogRecord has escaped.
class LineFormatter : public spdlog::formatter {
 public:
  LineFormatter(bool json, std::string node)
      : json_(json), node_(std::move(node)) {}

  void format(const spdlog::details::log_msg& msg,
              spdlog::memory_buf_t& out) override {
    const absl::string_view payload(msg.payload.data(), msg.payload.size());
    const absl::string_view level = kLevelNames[static_cast<size_t>(msg.level)];
    const std::string time = FormatTime(msg.time);
    const std::string line =
        json_ ? absl::StrCat(
                    "{\"time\":\"", time, "\",\"level\":\"", level, "\",",
                    node_.empty() ? "" : "\"node\":" + JsonString(node_) + ",",
                    payload, "}\n")
              : absl::StrCat(time, " ", level, level.size() < 5 ? "  " : " ",
                             Escape(node_, false), node_.empty() ? "" : " ",
                             payload, "\n");
    out.append(line.data(), line.data() + line.size());
  }

  std::unique_ptr<spdlog::formatter> clone() const override {
    return std::make_unique<LineFormatter>(json_, node_);
  }

 private:
  const bool json_;
  const std::string node_;
};

std::atomic<bool> json_lines{false};

// Never destroyed, like the logger.
struct ServerAddresses {
  static ServerAddresses& Get() {
    static auto* const addresses = new ServerAddresses;
    return *addresses;
  }
  std::string Find(raft::NodeId id) {
    const std::lock_guard lock(mutex);
    return address_of ? address_of(id) : std::string();
  }

  std::mutex mutex;
  std::function<std::string(raft::NodeId)> address_of;
};

std::string NodeIdText(raft::NodeId id) {
  return absl::StrCat("node ", absl::Hex(id.value(), absl::kZeroPad16));
}

// Once StartLogWriter() was called.
std::atomic<LogWriter*> writer{nullptr};

void WriteError(std::string text, bool urgent) {
  if (LogWriter* const w = writer.load(std::memory_order_acquire)) {
    w->Write(std::move(text), urgent);
  } else {
    std::fwrite(text.data(), 1, text.size(), stderr);
  }
}

class ErrorSink : public spdlog::sinks::base_sink<std::mutex> {
 protected:
  void sink_it_(const spdlog::details::log_msg& msg) override {
    spdlog::memory_buf_t line;
    formatter_->format(msg, line);
    WriteError(std::string(line.data(), line.size()),
               msg.level >= spdlog::level::err);
  }
  void flush_() override {}
};

// Never destroyed: other threads may log until the very end.
spdlog::logger* MakeLogger() {
  auto* logger = new spdlog::logger("kv739d", std::make_shared<ErrorSink>());
  logger->set_formatter(std::make_unique<LineFormatter>(false, ""));
  logger->set_level(spdlog::level::info);
  return logger;
}

spdlog::logger* Logger() {
  static spdlog::logger* const logger = MakeLogger();
  return logger;
}

void LogForGrpc(gpr_log_func_args* args) {
  const LogLevel level = args->severity == GPR_LOG_SEVERITY_ERROR
                             ? LogLevel::kWarn  // theirs are seldom fatal
                             : LogLevel::kDebug;
  Log(level, "grpc: ", args->message);
}

}  // namespace

LogMemory& RecentLog() {
  static LogMemory* const memory = new LogMemory;
  return *memory;
}

absl::Status StartLogging(const LogOptions& options) {
  size_t level = 0;
  while (level < kLevelNames.size() && kLevelNames[level] != options.level) {
    ++level;
  }
  if (level == kLevelNames.size()) {
    return absl::InvalidArgumentError(
        absl::StrCat("unknown log level '", options.level, "'"));
  }
  if (options.format != "text" && options.format != "json") {
    return absl::InvalidArgumentError(
        absl::StrCat("unknown log format '", options.format, "'"));
  }
  const bool json = options.format == "json";
  json_lines.store(json);
  Logger()->set_formatter(std::make_unique<LineFormatter>(json, options.node));
  Logger()->set_level(ToSpdlog(static_cast<LogLevel>(level)));
  gpr_set_log_function(LogForGrpc);
  return absl::OkStatus();
}

void StartLogWriter() {
  writer.store(
      LogWriter::Start(
          STDERR_FILENO,
          [](uint64_t lost) {
            LogWarn("dropped ", lost, lost == 1 ? " log line" : " log lines",
                    " because standard error was not read fast enough");
          }),
      std::memory_order_release);
  CatchStandardError([](absl::string_view line) { LogError(line); });
  BeforeFatalSignals(FlushLog);
}

void PrintError(absl::string_view text) { WriteError(std::string(text), true); }

uint64_t LogLinesDropped() {
  const LogWriter* const w = writer.load(std::memory_order_acquire);
  return w == nullptr ? 0 : w->lost();
}

void FlushLog() {
  const LogWriter* const w = writer.load(std::memory_order_acquire);
  if (w != nullptr) w->WaitUntilWritten();
}

void ExitAtOnce(int code) {
  FlushLog();
  std::_Exit(code);
}

bool LogEnabled(LogLevel level) {
  return Logger()->should_log(ToSpdlog(level));
}

void SetServerAddresses(std::function<std::string(raft::NodeId)> address_of) {
  ServerAddresses& addresses = ServerAddresses::Get();
  const std::lock_guard lock(addresses.mutex);
  addresses.address_of = std::move(address_of);
}

std::string ServerName(raft::NodeId id) {
  const std::string address = ServerAddresses::Get().Find(id);
  return address.empty() ? NodeIdText(id) : address;
}

std::string ServerNameAndId(raft::NodeId id) {
  const std::string address = ServerAddresses::Get().Find(id);
  return address.empty() ? NodeIdText(id)
                         : absl::StrCat(address, " (", NodeIdText(id), ")");
}

void LogRecord::AddPiece(const absl::AlphaNum& piece) {
  absl::StrAppend(&text_, piece);
}

void LogRecord::AddPiece(raft::GroupId group) {
  Add("group ", group.value(), LogField("group", group.value()));
}

void LogRecord::AddPiece(raft::Term term) {
  Add("term ", term.value(), LogField("term", term.value()));
}

void LogRecord::AddPiece(raft::NodeId peer) {
  const std::string name = ServerName(peer);
  Add(name, LogField("peer", name));
}

void LogRecord::AddPiece(const LogField& field) {
  if (!Has(field.name)) fields_.push_back(field);
}

bool LogRecord::Has(absl::string_view name) const {
  return std::any_of(fields_.begin(), fields_.end(),
                     [&](const LogField& field) { return field.name == name; });
}

void LogRecord::Write(LogLevel level, uint64_t suppressed) {
  if (!LogEnabled(level)) return;
  if (suppressed > 0) {
    Add(" (", suppressed, " similar suppressed)",
        LogField("suppressed", suppressed));
  }
  std::string payload;
  if (json_lines.load()) {
    payload = "\"message\":" + JsonString(text_);
    for (const LogField& field : fields_) {
      absl::StrAppend(&payload, ",\"", field.name, "\":",
                      field.is_number ? field.value : JsonString(field.value));
    }
  } else {
    payload = Escape(text_, false);
  }
  const spdlog::log_clock::time_point now = spdlog::log_clock::now();
  Logger()->log(now, spdlog::source_loc(), ToSpdlog(level),
                spdlog::string_view_t(payload.data(), payload.size()));
  if (level < LogLevel::kInfo) return;
  RecentLog().Add(
      {UnixMillis(now), std::string(kLevelNames[static_cast<size_t>(level)]),
       ToUtf8(text_.substr(0, LogMemory::kLineBytes)), Has("role")});
}

bool LogLimit::Admit(uint64_t* left_out) {
  const uint64_t now = clock_->MonotonicNanos();
  uint64_t next = next_nanos_.load(std::memory_order_relaxed);
  // The thread that moves the time on writes the line.
  do {
    if (now + burst_nanos_ < next) {
      left_out_.fetch_add(1, std::memory_order_relaxed);
      return false;
    }
  } while (!next_nanos_.compare_exchange_weak(
      next, std::max(next, now) + interval_nanos_, std::memory_order_relaxed));
  *left_out = left_out_.exchange(0, std::memory_order_relaxed);
  return true;
}

}  // namespace kv739::server

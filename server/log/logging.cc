#include "server/log/logging.h"

#include <grpc/support/log.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <mutex>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/match.h"
#include "absl/time/time.h"
#include "kv/base/event_types.h"
#include "kv/text/text.h"
#include "server/log/log_memory.h"
#include "server/log/log_writer.h"
#include "server/log/standard_streams.h"

namespace kv739::server {
namespace {

constexpr std::array<absl::string_view, 5> kLevelNames = {
    "trace", "debug", "info", "warn", "error"};
static_assert(kv::kEventTypes.size() ==
              static_cast<size_t>(EventType::kOther) + 1);

// With \n and \xNN for control characters. Bytes from 0x80 on are kept: UTF-8.
std::string Escape(absl::string_view text) {
  std::string out;
  out.reserve(text.size());
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '\n') {
      out += "\\n";
    } else if (byte < 0x20 || byte == 0x7f) {
      absl::StrAppend(&out, "\\x", absl::Hex(byte, absl::kZeroPad2));
    } else {
      out += c;
    }
  }
  return out;
}

// Bytes that are not UTF-8 become U+FFFD.
std::string JsonString(const std::string& text) {
  return nlohmann::json(text).dump(-1, ' ', false,
                                   nlohmann::json::error_handler_t::replace);
}

// The same replacement, for the strings of protobuf.
std::string ToUtf8(const std::string& text) {
  return IsUtf8(text)
             ? text
             : nlohmann::json::parse(JsonString(text)).get<std::string>();
}

std::atomic<LogLevel> lowest_level{LogLevel::kInfo};
std::atomic<bool> json_lines{false};

// Never destroyed: other threads may log until the very end.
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

// Never destroyed either.
struct LineOutput {
  static LineOutput& Get() {
    static auto* const output = new LineOutput;
    return *output;
  }
  void SetNode(std::string address) {
    const std::lock_guard lock(mutex);
    node = std::move(address);
  }
  // Puts time, level and node before a payload that LogRecord has escaped.
  void Write(absl::Time now, LogLevel level, bool json,
             absl::string_view payload) {
    const absl::string_view name = kLevelNames[static_cast<size_t>(level)];
    const std::string time =
        absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", now, absl::UTCTimeZone());
    const std::lock_guard lock(mutex);
    std::string line =
        json ? absl::StrCat(
                   "{\"time\":\"", time, "\",\"level\":\"", name, "\",",
                   node.empty() ? "" : "\"node\":" + JsonString(node) + ",",
                   payload, "}\n")
             : absl::StrCat(time, " ", name, name.size() < 5 ? "  " : " ",
                            Escape(node), node.empty() ? "" : " ", payload,
                            "\n");
    WriteError(std::move(line), level == LogLevel::kError);
  }

  std::mutex mutex;
  std::string node;
};

void LogForGrpc(gpr_log_func_args* args) {
  // Servers and lib739kv check a certificate's role, so they may call a server
  // by a name or address that its certificate lacks. A handshake that is
  // cancelled is reported by its call.
  const bool harmless =
      absl::StartsWith(args->message, "No match found for server name") ||
      absl::StrContains(args->message, "::cancel_check_peer");
  const LogLevel level = args->severity == GPR_LOG_SEVERITY_ERROR && !harmless
                             ? LogLevel::kWarn  // theirs are seldom fatal
                             : LogLevel::kDebug;
  Log(level, "grpc: ", args->message);
}

}  // namespace

LogMemory& RecentLog() {
  static LogMemory* const memory = new LogMemory;
  return *memory;
}

absl::Status SetLogLevel(absl::string_view name) {
  const auto found = std::ranges::find(kLevelNames, name);
  if (found == kLevelNames.end()) {
    return absl::InvalidArgumentError(
        absl::StrCat("unknown log level '", name, "'"));
  }
  lowest_level.store(static_cast<LogLevel>(found - kLevelNames.begin()));
  return absl::OkStatus();
}

absl::Status StartLogging(const LogOptions& options) {
  if (options.format != "text" && options.format != "json") {
    return absl::InvalidArgumentError(
        absl::StrCat("unknown log format '", options.format, "'"));
  }
  if (absl::Status set = SetLogLevel(options.level); !set.ok()) return set;
  json_lines.store(options.format == "json");
  LineOutput::Get().SetNode(options.node);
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
  return level >= lowest_level.load(std::memory_order_relaxed);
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
  const bool json = json_lines.load();
  const absl::string_view type = kv::kEventTypes[static_cast<size_t>(type_)];
  std::string payload;
  if (json) {
    payload = "\"message\":" + JsonString(text_);
    for (const LogField& field : fields_) {
      absl::StrAppend(&payload, ",\"", field.name, "\":",
                      field.is_number ? field.value : JsonString(field.value));
    }
    absl::StrAppend(&payload, ",\"type\":\"", type, "\"");
  } else {
    payload = Escape(text_);
  }
  const absl::Time now = absl::FromChrono(std::chrono::system_clock::now());
  LineOutput::Get().Write(now, level, json, payload);
  if (level < LogLevel::kInfo) return;
  RecentLog().Add({absl::ToUnixMillis(now),
                   std::string(kLevelNames[static_cast<size_t>(level)]),
                   ToUtf8(text_.substr(0, LogMemory::kLineBytes)), Has("role"),
                   std::string(type)});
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

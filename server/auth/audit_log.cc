#include "server/auth/audit_log.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <fstream>
#include <memory>
#include <nlohmann/json.hpp>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "server/base/durable_file.h"
#include "server/base/notification.h"
#include "server/log/logging.h"

namespace kv739::server {
namespace {

using Json = nlohmann::ordered_json;

std::string LineOf(const AuditLog::Event& event, uint64_t left_out) {
  const auto field = [](absl::string_view text) {
    return std::string(text.substr(0, AuditLog::kMaxFieldBytes));
  };
  Json line = {{"time", absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", absl::Now(),
                                         absl::UTCTimeZone())},
               {"who", field(event.who)},
               {"from", field(event.from)},
               {"what", field(event.what)}};
  if (!event.detail.empty()) {
    line["detail"] =
        std::string(event.detail.substr(0, AuditLog::kMaxDetailBytes));
  }
  line["outcome"] = event.outcome.ok()
                        ? "ok"
                        : absl::StatusCodeToString(event.outcome.code());
  if (!event.outcome.ok()) line["why"] = field(event.outcome.message());
  if (left_out > 0) line["left_out_before"] = left_out;
  return line.dump(-1, ' ', false, Json::error_handler_t::replace) + "\n";
}

// Quotes within a field are escaped, so no caller can forge these.
bool IsRejectionLine(absl::string_view line) {
  return absl::StrContains(line, R"(,"outcome":"UNAUTHENTICATED")") ||
         absl::StrContains(line, R"(,"outcome":"PERMISSION_DENIED")") ||
         absl::StrContains(line, R"(,"what":"connect")");
}

bool IsLogFileFull(const std::string& path, uint64_t max_bytes) {
  struct stat about = {};
  return stat(path.c_str(), &about) == 0 &&
         static_cast<uint64_t>(about.st_size) >= max_bytes;
}

void RotateLogFile(const std::string& path) {
  for (int i = AuditLog::kKept; i > 0; --i) {
    const std::string from = i == 1 ? path : absl::StrCat(path, ".", i - 1);
    rename(from.c_str(), absl::StrCat(path, ".", i).c_str());
  }
}

absl::Status AppendToLogFile(const std::string& path,
                             const std::string& lines) {
  const int fd = open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC,
                      S_IRUSR | S_IWUSR | S_IRGRP);
  if (fd < 0) return FileError("open", path, errno);
  const ssize_t n = write(fd, lines.data(), lines.size());
  const int error = errno;
  close(fd);
  return n == static_cast<ssize_t>(lines.size())
             ? absl::OkStatus()
             : FileError("write", path, n < 0 ? error : ENOSPC);
}

}  // namespace

void AuditLog::Add(const Event& event) {
  const std::lock_guard lock(mutex_);
  const std::string line = LineOf(event, left_out_);
  if (waiting_.size() >= kMaxWaitingBytes / (IsRejectionLine(line) ? 2 : 1)) {
    ++left_out_;
    return;
  }
  waiting_ += line;
  left_out_ = 0;
  if (std::exchange(writing_, true)) return;
  writer_.Run([this] { Write(); });
}

bool AuditLog::Flush() {
  const auto written = std::make_shared<Notification>();
  writer_.Run([written] { written->Notify(); });
  return written->WaitForNotificationWithTimeout(absl::Seconds(1));
}

void AuditLog::Write() {
  std::string lines;
  {
    const std::lock_guard lock(mutex_);
    lines = std::exchange(waiting_, {});
    writing_ = false;
  }
  const absl::Status written = Append(lines);
  if (!written.ok() && !failed_) {
    LogWarn(EventType::kSecurity,
            "cannot write the audit log (access.log): ", written.message());
  }
  failed_ = !written.ok();
}

absl::Status AuditLog::Append(const std::string& lines) const {
  if (IsLogFileFull(path_, max_file_bytes_)) {
    absl::Status archived = ArchiveAdminCalls(absl::StrCat(path_, ".", kKept));
    if (!archived.ok()) return archived;
    RotateLogFile(path_);
  }
  return AppendToLogFile(path_, lines);
}

absl::Status AuditLog::ArchiveAdminCalls(const std::string& from) const {
  std::ifstream file(from, std::ios::binary);
  if (!file.is_open()) {
    return errno == ENOENT ? absl::OkStatus() : FileError("open", from, errno);
  }
  std::string calls;
  for (std::string line; std::getline(file, line);) {
    if (!IsRejectionLine(line)) absl::StrAppend(&calls, line, "\n");
  }
  if (file.bad()) return FileError("read", from, EIO);
  if (calls.empty()) return absl::OkStatus();
  const std::string archive = path_ + ".admin";
  if (IsLogFileFull(archive, max_file_bytes_)) RotateLogFile(archive);
  return AppendToLogFile(archive, calls);
}

}  // namespace kv739::server

// The audit log: one line of JSON in access.log for each admin call and each
// rejected request. It never contains a value.
//
// Bounded: a full file is rotated, and kKept old ones remain. Anyone can cause
// rejections, so they never displace admin calls: they get only half of the
// queue, and the admin calls of a file that is about to be deleted move to
// access.log.admin, which is rotated separately. Lines that do not fit into the
// queue are counted in the next one. Write errors go to the server log.
//
// Threads: any. The files are written by a thread of its own.
#ifndef KV739_SERVER_AUTH_AUDIT_LOG_H_
#define KV739_SERVER_AUTH_AUDIT_LOG_H_

#include <cstdint>
#include <mutex>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "server/base/background.h"

namespace kv739::server {

class AuditLog {
 public:
  static constexpr char kFileName[] = "access.log";  // in the data directory
  static constexpr uint64_t kMaxFileBytes = 16 << 20;
  static constexpr int kKept = 4;
  static constexpr uint64_t kMaxWaitingBytes = 1 << 20;
  static constexpr size_t kMaxDetailBytes = 1024;
  static constexpr size_t kMaxFieldBytes = 400;  // of each other field

  explicit AuditLog(std::string path, uint64_t max_file_bytes = kMaxFileBytes)
      : path_(std::move(path)), max_file_bytes_(max_file_bytes) {}
  ~AuditLog() { Flush(); }

  struct Event {
    absl::string_view who;   // "": anonymous
    absl::string_view from;  // address
    absl::string_view what;  // "Admin.RemoveServer", "put"
    absl::string_view detail;
    absl::Status outcome;
  };
  void Add(const Event& event);
  // Waits until the lines added so far are written. False after a second: a
  // server whose disk hangs must still be able to exit.
  bool Flush();

 private:
  void Write();
  absl::Status Append(const std::string& lines) const;
  absl::Status ArchiveAdminCalls(const std::string& from) const;

  const std::string path_;
  const uint64_t max_file_bytes_;
  std::mutex mutex_;  // guards what follows
  std::string waiting_;
  uint64_t left_out_ = 0;
  bool writing_ = false;

  bool failed_ = false;      // the writer's: the last error has been logged
  BackgroundThread writer_;  // last, so that it stops first
};

}  // namespace kv739::server

#endif  // KV739_SERVER_AUTH_AUDIT_LOG_H_

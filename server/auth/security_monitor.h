// Reloads the TLS files, every second and on request, and reports what is wrong
// with them or soon will be. It has a thread of its own, so that it also works
// while the server waits at its start.
//
// Threads: any.
#ifndef KV739_SERVER_SECURITY_MONITOR_H_
#define KV739_SERVER_SECURITY_MONITOR_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/time/time.h"
#include "server/auth/access.h"
#include "server/auth/reload_trigger.h"

namespace kv739::server {

class SecurityMonitor {
 public:
  SecurityMonitor(std::shared_ptr<const Access> access,
                  std::shared_ptr<ReloadTrigger> reload);
  ~SecurityMonitor();
  SecurityMonitor(const SecurityMonitor&) = delete;
  SecurityMonitor& operator=(const SecurityMonitor&) = delete;

  // Somebody on another host can reach this server.
  void SetReachable() { reachable_.store(true); }

  struct Report {
    std::vector<std::string> problems;  // others refuse this server
    std::vector<std::string> notices;
    int64_t expires_unix = 0;  // the earliest in its chain; 0: no TLS
  };
  Report Read() const;

 private:
  void Run();
  void Reload(bool requested);
  // Logs each finding when it appears, and all of them once a day.
  void LogFindings();

  const std::shared_ptr<const Access> access_;
  std::atomic<bool> reachable_{false};
  const std::shared_ptr<ReloadTrigger> reload_;
  std::atomic<bool> stopping_{false};
  // Of the thread.
  std::vector<std::string> logged_;
  absl::Time logged_all_at_ = absl::InfinitePast();
  std::thread thread_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_SECURITY_MONITOR_H_

// Hears what programs tell the service manager (sd_notify(3)): they find the
// socket under its path, in their environment as NOTIFY_SOCKET.
#ifndef KV739_TESTS_SUPPORT_PROCESS_NOTIFY_SOCKET_H_
#define KV739_TESTS_SUPPORT_PROCESS_NOTIFY_SOCKET_H_

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <atomic>
#include <condition_variable>
#include <cstdio>
#include <cstdlib>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace kv739::test {

class NotifySocket {
 public:
  // Makes `path`, in a directory of the test.
  explicit NotifySocket(const std::string& path) {
    sockaddr_un address = {};
    address.sun_family = AF_UNIX;
    path.copy(address.sun_path, sizeof(address.sun_path) - 1);
    if (fd_ < 0 || bind(fd_, reinterpret_cast<const sockaddr*>(&address),
                        sizeof(address)) != 0) {
      std::perror("notify socket");
      std::abort();
    }
    reader_ = std::thread([this] { Read(); });
    // A starting thread allocates, and ASan's allocator is not safe to fork.
    reading_.wait(false);
  }
  ~NotifySocket() {
    shutdown(fd_, SHUT_RDWR);
    reader_.join();
    close(fd_);
  }
  NotifySocket(const NotifySocket&) = delete;
  NotifySocket& operator=(const NotifySocket&) = delete;

  // Waits for a message with `text`, behind the last one that was waited for.
  void WaitFor(const std::string& text) {
    std::unique_lock lock(mutex_);
    for (;; ++next_) {
      changed_.wait(lock, [this] { return next_ < messages_.size(); });
      if (messages_[next_].find(text) != std::string::npos) break;
    }
    ++next_;
  }

 private:
  void Read() {
    reading_ = true;
    reading_.notify_all();
    char buffer[4096];
    for (ssize_t n; (n = recv(fd_, buffer, sizeof(buffer), 0)) > 0;) {
      const std::lock_guard lock(mutex_);
      messages_.emplace_back(buffer, static_cast<size_t>(n));
      changed_.notify_all();
    }
  }

  const int fd_ = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  std::atomic<bool> reading_ = false;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<std::string> messages_;
  size_t next_ = 0;
  std::thread reader_;
};

}  // namespace kv739::test

#endif  // KV739_TESTS_SUPPORT_PROCESS_NOTIFY_SOCKET_H_

#include "server/log/log_writer.h"

#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include <cerrno>
#include <thread>
#include <utility>

namespace kv739::server {
namespace {

constexpr int kPatienceMs = 250;
constexpr int kLongestMs = 2000;

// What a line takes in the queue.
size_t SizeOf(const std::string& line) {
  return line.size() + sizeof(std::string);
}

// False when it cannot be written, or not to its end.
bool WriteLine(int fd, const std::string& line) {
  for (size_t at = 0; at < line.size();) {
    const ssize_t n = ::write(fd, line.data() + at, line.size() - at);
    if (n >= 0) {
      at += static_cast<size_t>(n);
    } else if (errno == EAGAIN) {
      // Another program has made the shared terminal or pipe non-blocking.
      pollfd room = {fd, POLLOUT, 0};
      ::poll(&room, 1, -1);
    } else if (errno != EINTR) {
      return false;
    }
  }
  return true;
}

}  // namespace

LogWriter::LogWriter(int fd, std::function<void(uint64_t)> told)
    : fd_(fd), told_(std::move(told)) {}

LogWriter* LogWriter::Start(int fd, std::function<void(uint64_t lost)> told) {
  auto* const writer = new LogWriter(fd, std::move(told));
  // The thread takes no signals: those that stop the process are for others,
  // and SIGPIPE and SIGTTOU would end or stop it for a reader that is gone or a
  // terminal that belongs to another job.
  sigset_t all;
  sigset_t before;
  sigfillset(&all);
  ::pthread_sigmask(SIG_SETMASK, &all, &before);
  std::thread([writer] { writer->Run(); }).detach();
  ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return writer;
}

void LogWriter::Write(std::string line, bool urgent) {
  const size_t size = SizeOf(line);
  {
    const std::lock_guard lock(mutex_);
    const size_t most = kMaxBytes + (urgent ? kUrgentBytes : 0);
    if (queued_bytes_ + size > most || (dropping_ && !urgent)) {
      dropping_ = true;
      ++untold_;
      lost_.fetch_add(1, std::memory_order_relaxed);
      return;
    }
    queue_.push_back(std::move(line));
    queued_bytes_ += size;
    taken_.fetch_add(1);
  }
  changed_.notify_one();
}

void LogWriter::Run() {
  while (true) {
    std::string line;
    {
      std::unique_lock lock(mutex_);
      changed_.wait(lock, [this] { return !queue_.empty(); });
      line = std::move(queue_.front());
      queue_.pop_front();
    }
    const bool written = WriteLine(fd_, line);
    uint64_t tell = 0;
    {
      const std::lock_guard lock(mutex_);
      queued_bytes_ -= SizeOf(line);
      if (HasRoom()) dropping_ = false;
      if (!written) {
        ++untold_;
        lost_.fetch_add(1, std::memory_order_relaxed);
      } else if (!dropping_) {
        tell = std::exchange(untold_, 0);
      }
    }
    if (tell > 0) told_(tell);
    done_.fetch_add(1);
  }
}

bool LogWriter::WaitUntilWritten() const {
  uint64_t last = done_.load();
  for (int waited = 0, idle = 0; last < taken_.load(); ++waited, ++idle) {
    if (idle >= kPatienceMs || waited >= kLongestMs) return false;
    ::poll(nullptr, 0, 1);
    const uint64_t done = done_.load();
    if (done != last) idle = 0;
    last = done;
  }
  return true;
}

}  // namespace kv739::server

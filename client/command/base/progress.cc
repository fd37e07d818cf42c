#include "client/command/base/progress.h"

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <thread>
#include <utility>

#include "client/admin/steady_time.h"

namespace kv739::command {
namespace {

constexpr std::chrono::milliseconds kBetweenLines(500);
// Back to the line's begin, and away with what stands there.
constexpr char kClear[] = "\r\x1b[K";

}  // namespace

int WithProgress(const Context& context, const std::function<int()>& work,
                 const std::function<std::string()>& tell) {
  if (!context.io.out_terminal || context.options.json) return work();
  std::mutex mutex;
  std::condition_variable changed;
  bool done = false;
  std::thread teller([&] {
    std::unique_lock lock(mutex);
    while (!changed.wait_for(lock, kBetweenLines, [&] { return done; })) {
      lock.unlock();
      const std::string line = tell();
      lock.lock();
      if (done) break;
      context.io.err << kClear << line << std::flush;
    }
    context.io.err << kClear << std::flush;
  });
  const int code = work();
  {
    const std::lock_guard lock(mutex);
    done = true;
  }
  changed.notify_one();
  teller.join();
  return code;
}

ProgressLine::ProgressLine(const Context& context, bool wanted)
    : err_(context.io.err),
      enabled_(wanted && context.io.err_terminal && !context.options.json),
      next_(SteadyNow() + absl::FromChrono(kBetweenLines)) {}

bool ProgressLine::Due() const { return enabled_ && SteadyNow() >= next_; }

void ProgressLine::Show(const std::string& line) {
  err_ << kClear << line << std::flush;
  shown_ = true;
  next_ = SteadyNow() + absl::FromChrono(kBetweenLines);
}

void ProgressLine::Clear() {
  if (std::exchange(shown_, false)) err_ << kClear << std::flush;
}

}  // namespace kv739::command

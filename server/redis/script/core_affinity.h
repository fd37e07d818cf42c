// Keeps a thread and its Lua process on one core. They take turns at every
// redis.call(), and waking another core costs more than most calls do. Failures
// are ignored, since this only affects speed.
#ifndef KV739_SERVER_REDIS_SCRIPT_CORE_AFFINITY_H_
#define KV739_SERVER_REDIS_SCRIPT_CORE_AFFINITY_H_

#include <sched.h>
#include <sys/types.h>

namespace kv739::redis {

class CoreAffinity {
 public:
  // Binds the calling thread and the process to the core that the thread is on.
  void Bind(pid_t process) {
    if (process == process_) return;
    const int core = ::sched_getcpu();
    if (core < 0 || core >= CPU_SETSIZE) return;
    if (process_ == 0 &&
        ::sched_getaffinity(0, sizeof before_, &before_) != 0) {
      return;
    }
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET(core, &one);
    ::sched_setaffinity(0, sizeof one, &one);
    ::sched_setaffinity(process, sizeof one, &one);
    process_ = process;
  }

  // Lets the scheduler choose the thread's core again.
  void Release() {
    if (process_ != 0) ::sched_setaffinity(0, sizeof before_, &before_);
    process_ = 0;
  }

 private:
  pid_t process_ = 0;
  cpu_set_t before_ = {};
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_CORE_AFFINITY_H_

// For gateways that run in a server: the calls of lib739kv that this thread
// begins while an OnBehalf lives say who has asked for them.
#ifndef KV739_CLIENT_API_ON_BEHALF_H_
#define KV739_CLIENT_API_ON_BEHALF_H_

#include <memory>
#include <string>
#include <utility>

namespace kv739::client {

class OnBehalf {
 public:
  using Asker = std::shared_ptr<const std::string>;

  // `asker` outlives it.
  explicit OnBehalf(const Asker* asker)
      : outer_(std::exchange(current_, asker)) {}
  ~OnBehalf() { current_ = outer_; }
  OnBehalf(const OnBehalf&) = delete;
  OnBehalf& operator=(const OnBehalf&) = delete;

  // Null: the caller asks for himself.
  static Asker Current() { return current_ == nullptr ? nullptr : *current_; }

 private:
  static inline thread_local const Asker* current_ = nullptr;
  const Asker* const outer_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_API_ON_BEHALF_H_

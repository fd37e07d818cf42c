#include "server/peer/strangers.h"

#include "absl/strings/str_cat.h"
#include "server/base/clock.h"
#include "server/log/logging.h"

namespace kv739::server {

void Strangers::Expire() {
  std::erase_if(by_host_, [now = MonotonicTime()](const auto& entry) {
    return now - entry.second.seen > kRemembered;
  });
}

void Strangers::Note(const std::string& host, const std::string& what) {
  const std::string sentence =
      absl::StrCat("a stranger on host ", host, " ", what);
  {
    const std::lock_guard lock(mutex_);
    Expire();
    const bool known = by_host_.contains(host);
    if (!known && by_host_.size() == kMaxHosts) return;
    by_host_[host] = {sentence, MonotonicTime()};
    if (known) return;
  }
  LogWarn(
      EventType::kSecurity, sentence,
      "; it takes no part in this cluster. Stop it, or correct its address");
}

void Strangers::Forget(const std::string& host) {
  const std::lock_guard lock(mutex_);
  by_host_.erase(host);
}

std::map<std::string, std::string> Strangers::Recent() {
  const std::lock_guard lock(mutex_);
  Expire();
  std::map<std::string, std::string> sentences;
  for (const auto& [host, stranger] : by_host_)
    sentences[host] = stranger.sentence;
  return sentences;
}

}  // namespace kv739::server

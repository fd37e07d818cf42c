#include "server/redis/script/channel.h"

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "kv/base/coding.h"

namespace kv739::redis {
namespace {

constexpr size_t kMessageHeaderBytes = 9;  // the payload's size, and the kind
constexpr size_t kSmallMessageBytes = 16 << 10;

bool MayRetry(ssize_t result) {
  return result < 0 && (errno == EAGAIN || errno == EINTR);
}

}  // namespace

bool ScriptChannel::Send(ScriptMessage::Kind kind, absl::string_view payload,
                         MayWait may_wait) {
  sending_.clear();
  kv::AppendFixed64(&sending_, payload.size());
  sending_.push_back(static_cast<char>(kind));
  if (payload.size() > kSmallMessageBytes) {
    return Write(sending_, may_wait) && Write(payload, may_wait);
  }
  sending_.append(payload.data(), payload.size());
  return Write(sending_, may_wait);
}

std::optional<ScriptMessage> ScriptChannel::Receive(size_t max_bytes,
                                                    MayWait may_wait) {
  if (!Fill(kMessageHeaderBytes, may_wait)) return std::nullopt;
  kv::Reader header({&received_[begin_], kMessageHeaderBytes});
  ScriptMessage message;
  uint64_t size = 0;
  if (!header.Fixed64(&size) || size > max_bytes ||
      !header.Enum(ScriptMessage::Kind::kLast, &message.kind)) {
    return std::nullopt;
  }
  begin_ += kMessageHeaderBytes;
  if (!Fill(size, may_wait)) return std::nullopt;
  message.payload = {received_.data() + begin_, size};
  begin_ += size;
  return message;
}

void ScriptChannel::Trim() {
  if (begin_ != end_ || received_.size() <= kSmallMessageBytes) return;
  std::string().swap(received_);
  begin_ = end_ = 0;
}

bool ScriptChannel::Write(absl::string_view bytes, MayWait may_wait) const {
  while (!bytes.empty()) {
    if (!may_wait()) return false;
    const ssize_t sent =
        ::send(output_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (MayRetry(sent)) continue;
    if (sent <= 0) return false;
    bytes.remove_prefix(sent);
  }
  return true;
}

bool ScriptChannel::Fill(size_t bytes, MayWait may_wait) {
  if (end_ - begin_ >= bytes) return true;
  std::memmove(received_.data(), received_.data() + begin_, end_ - begin_);
  end_ -= begin_;
  begin_ = 0;
  received_.resize(std::max({received_.size(), bytes, kSmallMessageBytes}));
  while (end_ < bytes) {
    if (!may_wait()) return false;
    const ssize_t got =
        ::recv(input_, &received_[end_], received_.size() - end_, 0);
    if (MayRetry(got)) continue;
    if (got <= 0) return false;
    end_ += got;
  }
  return true;
}

}  // namespace kv739::redis

#include "server/os/notify_listener.h"

#include <sys/socket.h>
#include <sys/un.h>

#include <array>
#include <cstring>

#include "absl/strings/str_cat.h"

namespace kv739::server {

NotifyListener::NotifyListener()
    : fd_(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)) {
  sockaddr_un address = {.sun_family = AF_UNIX};
  auto* const generic = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof address;
  const int on = 1;
  // Without a path, the kernel chooses an abstract name.
  if (::setsockopt(fd(), SOL_SOCKET, SO_PASSCRED, &on, sizeof on) == 0 &&
      ::bind(fd(), generic, sizeof address.sun_family) == 0 &&
      ::getsockname(fd(), generic, &size) == 0) {
    name_ = absl::StrCat("@", &address.sun_path[1]);
  }
}

std::optional<NotifyListener::Message> NotifyListener::Receive() {
  std::array<char, 4096> text;
  // There is no room for descriptors, so the kernel closes any that are sent.
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(ucred))> control;
  iovec part = {text.data(), text.size()};
  msghdr header = {.msg_iov = &part,
                   .msg_iovlen = 1,
                   .msg_control = control.data(),
                   .msg_controllen = control.size()};
  const ssize_t size = ::recvmsg(fd(), &header, 0);
  const cmsghdr* const first = size < 0 ? nullptr : CMSG_FIRSTHDR(&header);
  if (first == nullptr || first->cmsg_type != SCM_CREDENTIALS) {
    return std::nullopt;
  }
  ucred sender = {};
  std::memcpy(&sender, CMSG_DATA(first), sizeof sender);
  return Message{sender.pid, {text.data(), static_cast<size_t>(size)}};
}

}  // namespace kv739::server

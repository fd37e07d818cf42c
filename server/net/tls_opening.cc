#include "server/net/tls_opening.h"

#include <poll.h>
#include <sys/socket.h>

#include <cerrno>

#include "absl/strings/match.h"

namespace kv739::server {

TlsOpening::Step TlsOpening::Advance(
    const Access& access, Stream* stream,
    absl::FunctionRef<void(const absl::Status&)> on_refused) const {
  if (!stream->has_tls()) {
    const absl::string_view sign = has_magic ? kTlsMagic : kTlsHandshakeByte;
    char first[kTlsMagic.size()];
    const ssize_t size = stream->Peek({first, sign.size()});
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) return Step::kReads;
    if (size <= 0) return Step::kClose;
    const absl::string_view seen(first, static_cast<size_t>(size));
    if (!absl::StartsWith(sign, seen)) {
      if (needs_tls.empty() || access.mode() != TlsMode::kRequire)
        return Step::kOpen;
      on_refused(absl::UnauthenticatedError(needs_tls));
      return Step::kPlainText;
    }
    if (seen != sign) return Step::kReads;
    if (CallerHasClosed(stream->fd())) return Step::kClose;
    if (access.tls() == nullptr) {
      // The alert handshake_failure (RFC 8446, section 6). Without it the
      // client could not tell this from a server that is down.
      constexpr absl::string_view kAlert("\x15\x03\x03\x00\x02\x02\x28", 7);
      (void)!send(stream->fd(), kAlert.data(), kAlert.size(),
                  MSG_NOSIGNAL | MSG_DONTWAIT);
      on_refused(absl::UnauthenticatedError("TLS is off on this server"));
      return Step::kClose;
    }
    if (has_magic) stream->Read(absl::MakeSpan(first));
    stream->BeginTls(*access.tls(), /*as_server=*/true,
                     has_magic ? access.encrypter() : Encrypter::kOpenSsl);
  }
  const Stream::Handshake step = stream->Shake();
  if (step == Stream::Handshake::kDone) return Step::kOpen;
  if (step == Stream::Handshake::kReads) return Step::kReads;
  if (step == Stream::Handshake::kWrites) return Step::kWrites;
  if (absl::IsUnauthenticated(stream->status())) on_refused(stream->status());
  return Step::kClose;
}

bool CallerHasClosed(int fd) {
  pollfd state = {fd, POLLRDHUP, 0};
  return ::poll(&state, 1, 0) > 0;
}

}  // namespace kv739::server

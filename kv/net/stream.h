// A connected socket and, if it has TLS, what that needs. It never waits.
#ifndef KV739_KV_NET_STREAM_H_
#define KV739_KV_NET_STREAM_H_

#include <sys/types.h>
#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include <memory>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "kv/net/principal.h"
#include "kv/net/socket.h"
#include "kv/net/tls.h"

namespace kv739 {

// What a connection of frames begins with when TLS follows, and only then the
// bytes of whoever it is. So the port tells it from the TLS of gRPC.
inline constexpr absl::string_view kTlsMagic = "\xf7kv739t\n";
static_assert(kTlsMagic.size() == 8);

// Who encrypts what is sent. What comes is always decrypted by OpenSSL, whose
// version 3.0 cannot leave that to the kernel with TLS 1.3.
enum class Encrypter {
  kOpenSsl,
  // The kernel if it can, else OpenSSL. For processes that ignore SIGPIPE, and
  // towards our own programs, which never ask for new keys.
  kKernel,
};

// Threads: one at a time reads, one at a time writes. The rest is for whoever
// has the connection to himself.
class Stream {
 public:
  explicit Stream(Socket socket = Socket());
  Stream(Stream&& other) noexcept;
  Stream& operator=(Stream&& other) noexcept;
  ~Stream();

  int fd() const { return socket_.fd(); }
  explicit operator bool() const { return static_cast<bool>(socket_); }
  // Only of one without TLS.
  Socket TakeSocket() { return std::move(socket_); }
  void Close() { socket_.Close(); }
  // Says that nothing more comes from here.
  void EndWrites();

  // As recv(), without waiting: how many bytes, 0 at the end, or -1 and errno.
  // Stops short of the room only when there is nothing more for now.
  ssize_t Read(absl::Span<char> room);
  // The same, and they will come again.
  ssize_t Peek(absl::Span<char> room);
  // Has bytes that the socket is not ready for any more.
  bool HasMore() const;
  // As sendmsg(), without waiting and without SIGPIPE: how many bytes it has
  // taken, or -1 and errno. After EAGAIN, or fewer than there were, the next
  // call begins with what was not taken, and has no less of it.
  ssize_t Write(absl::Span<const iovec> parts);
  // Bytes have to come again in that way.
  bool HoldsWrite() const;

  // ---- TLS ----

  // Before the handshake. The client's side has sent kTlsMagic if that is due.
  void BeginTls(const TlsContext& context, bool as_server,
                Encrypter encrypter = Encrypter::kOpenSsl);
  enum class Handshake {
    kDone,
    kReads,   // call again when the socket can be read from
    kWrites,  // the same, written to
    kFailed,  // status() says why
  };
  Handshake Shake();
  const absl::Status& status() const;  // also of a Read() that gave EPROTO
  bool has_tls() const { return tls_ != nullptr; }
  bool kernel_encrypts() const;  // after the handshake
  // Who the other side is; null when it has not said. After the handshake.
  const std::shared_ptr<const Principal>& principal() const;

 private:
  struct Tls;

  Socket socket_;
  std::unique_ptr<Tls> tls_;
};

}  // namespace kv739

#endif  // KV739_KV_NET_STREAM_H_

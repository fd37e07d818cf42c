#include "kv/net/stream.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <mutex>
#include <utility>

#include "absl/strings/str_cat.h"

namespace kv739 {
namespace {

// The largest piece that TLS encrypts at once.
constexpr size_t kRecordBytes = 16 << 10;

bool WouldBlock() { return errno == EAGAIN || errno == EINTR; }

// SSL_get_error() reads both. Emptying OpenSSL's queue of errors takes as long
// as encrypting a short message, even when it is empty.
void ClearErrors() {
  if (ERR_peek_error() != 0) ERR_clear_error();
  errno = 0;
}

// OpenSSL's own way to a socket raises SIGPIPE.
int WriteBytes(BIO* bio, const char* data, int size) {
  BIO_clear_retry_flags(bio);
  const auto fd =
      static_cast<int>(reinterpret_cast<intptr_t>(BIO_get_data(bio)));
  const ssize_t n =
      send(fd, data, static_cast<size_t>(size), MSG_NOSIGNAL | MSG_DONTWAIT);
  if (n < 0 && WouldBlock()) BIO_set_retry_write(bio);
  return static_cast<int>(n);
}

int ReadBytes(BIO* bio, char* data, int size) {
  BIO_clear_retry_flags(bio);
  const auto fd =
      static_cast<int>(reinterpret_cast<intptr_t>(BIO_get_data(bio)));
  const ssize_t n = recv(fd, data, static_cast<size_t>(size), MSG_DONTWAIT);
  if (n < 0 && WouldBlock()) BIO_set_retry_read(bio);
  return static_cast<int>(n);
}

long Control(BIO* /*bio*/, int command, long /*number*/, void* /*pointer*/) {
  return command == BIO_CTRL_FLUSH ? 1 : 0;
}

BIO* MakeBio(int fd) {
  static BIO_METHOD* const method = [] {
    BIO_METHOD* made =
        BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "socket");
    BIO_meth_set_write(made, WriteBytes);
    BIO_meth_set_read(made, ReadBytes);
    BIO_meth_set_ctrl(made, Control);
    return made;
  }();
  BIO* const bio = BIO_new(method);
  BIO_set_data(bio, reinterpret_cast<void*>(static_cast<intptr_t>(fd)));
  BIO_set_init(bio, 1);
  return bio;
}

// The records of one message leave together. Each would otherwise pass the
// whole network stack, and wake the receiver for a part that is of no use yet.
class Cork {
 public:
  Cork(int fd, absl::Span<const iovec> parts) {
    size_t bytes = 0;
    for (const iovec& part : parts) bytes += part.iov_len;
    if (bytes > kRecordBytes) fd_ = fd;
    Set(1);
  }
  ~Cork() { Set(0); }
  Cork(const Cork&) = delete;
  Cork& operator=(const Cork&) = delete;

 private:
  void Set(int on) const {
    if (fd_ < 0) return;
    const int error = errno;
    (void)setsockopt(fd_, IPPROTO_TCP, TCP_CORK, &on, sizeof on);
    errno = error;
  }

  int fd_ = -1;
};

}  // namespace

struct Stream::Tls {
  ~Tls() { SSL_free(ssl); }

  // The result of a call that gave no bytes, as that of a system call. An
  // EPROTO is explained to `why`.
  ssize_t Failed(int result, absl::Status* why = nullptr) {
    const int error = errno;
    switch (SSL_get_error(ssl, result)) {
      case SSL_ERROR_WANT_READ:
        starves = true;
        [[fallthrough]];
      case SSL_ERROR_WANT_WRITE:
        errno = EAGAIN;
        return -1;
      case SSL_ERROR_ZERO_RETURN:
        return 0;
      case SSL_ERROR_SYSCALL:
        ERR_clear_error();
        errno = error;
        return error == 0 ? 0 : -1;
      default: {
        const std::string reason = TlsError();
        if (why != nullptr) {
          *why = absl::UnauthenticatedError(absl::StrCat("TLS: ", reason));
        }
        errno = EPROTO;
        return -1;
      }
    }
  }

  // An SSL is for one thread at a time, whichever way the bytes go.
  mutable std::mutex mutex;
  SSL* ssl = nullptr;
  bool kernel_encrypts = false;  // set by the handshake, then only read
  bool holds_write = false;
  bool starves = false;  // what it has is no whole record
  absl::Status status;
  std::shared_ptr<const Principal> principal;
};

Stream::Stream(Socket socket) : socket_(std::move(socket)) {}
Stream::Stream(Stream&& other) noexcept = default;
Stream& Stream::operator=(Stream&& other) noexcept = default;
Stream::~Stream() = default;

ssize_t Stream::Read(absl::Span<char> room) {
  if (tls_ == nullptr) {
    return recv(fd(), room.data(), room.size(), MSG_DONTWAIT);
  }
  const std::lock_guard lock(tls_->mutex);
  size_t taken = 0;
  while (taken < room.size()) {
    ClearErrors();
    const int n = SSL_read(tls_->ssl, room.data() + taken,
                           static_cast<int>(room.size() - taken));
    if (n <= 0) {
      // The next call says what it was.
      return taken > 0 ? static_cast<ssize_t>(taken)
                       : tls_->Failed(n, &tls_->status);
    }
    tls_->starves = false;
    taken += static_cast<size_t>(n);
    if (SSL_has_pending(tls_->ssl) == 0) break;
  }
  return static_cast<ssize_t>(taken);
}

ssize_t Stream::Peek(absl::Span<char> room) {
  if (tls_ == nullptr) {
    return recv(fd(), room.data(), room.size(), MSG_PEEK | MSG_DONTWAIT);
  }
  const std::lock_guard lock(tls_->mutex);
  ClearErrors();
  const int n = SSL_peek(tls_->ssl, room.data(), static_cast<int>(room.size()));
  tls_->starves = false;
  return n > 0 ? n : tls_->Failed(n);
}

bool Stream::HasMore() const {
  if (tls_ == nullptr) return false;
  const std::lock_guard lock(tls_->mutex);
  return !tls_->starves && SSL_has_pending(tls_->ssl) == 1;
}

ssize_t Stream::Write(absl::Span<const iovec> parts) {
  if (tls_ == nullptr || tls_->kernel_encrypts) {
    msghdr message = {};
    message.msg_iov = const_cast<iovec*>(parts.data());
    message.msg_iovlen = parts.size();
    return sendmsg(fd(), &message, MSG_NOSIGNAL | MSG_DONTWAIT);
  }
  const Cork cork(fd(), parts);
  const std::lock_guard lock(tls_->mutex);
  std::array<char, kRecordBytes> record;
  size_t taken = 0;
  size_t offset = 0;  // in the first part
  while (!parts.empty()) {
    size_t size = 0;
    while (!parts.empty() && size < record.size()) {
      const size_t n =
          std::min(parts[0].iov_len - offset, record.size() - size);
      memcpy(record.data() + size,
             static_cast<const char*>(parts[0].iov_base) + offset, n);
      size += n;
      offset += n;
      if (offset < parts[0].iov_len) break;
      parts.remove_prefix(1);
      offset = 0;
    }
    if (size == 0) break;
    ClearErrors();
    const int n = SSL_write(tls_->ssl, record.data(), static_cast<int>(size));
    tls_->holds_write = n <= 0;
    if (n <= 0) {
      const ssize_t failed = tls_->Failed(n);
      if (taken > 0) return static_cast<ssize_t>(taken);
      if (failed == 0) errno = EPIPE;
      return -1;
    }
    taken += static_cast<size_t>(n);
    if (static_cast<size_t>(n) < size) break;
  }
  return static_cast<ssize_t>(taken);
}

void Stream::EndWrites() {
  if (tls_ != nullptr) {
    const std::lock_guard lock(tls_->mutex);
    ERR_clear_error();
    if (SSL_shutdown(tls_->ssl) < 0) ERR_clear_error();
  }
  shutdown(fd(), SHUT_WR);
}

bool Stream::HoldsWrite() const {
  if (tls_ == nullptr) return false;
  const std::lock_guard lock(tls_->mutex);
  return tls_->holds_write;
}

void Stream::BeginTls(const TlsContext& context, bool as_server,
                      Encrypter encrypter) {
  tls_ = std::make_unique<Tls>();
  tls_->ssl = SSL_new(context.ssl().get());
  BIO* const bio = MakeBio(fd());
  if (encrypter == Encrypter::kKernel) {
    // Only OpenSSL's own way to a socket hands the keys to the kernel.
    SSL_set_options(tls_->ssl, SSL_OP_ENABLE_KTLS);
    SSL_set_bio(tls_->ssl, bio, BIO_new_socket(fd(), BIO_NOCLOSE));
  } else {
    SSL_set_bio(tls_->ssl, bio, bio);
  }
  if (as_server) {
    SSL_set_accept_state(tls_->ssl);
  } else {
    SSL_set_connect_state(tls_->ssl);
  }
}

Stream::Handshake Stream::Shake() {
  const std::lock_guard lock(tls_->mutex);
  ClearErrors();
  const int result = SSL_do_handshake(tls_->ssl);
  tls_->starves = result != 1 && SSL_want_read(tls_->ssl);
  if (result == 1) {
    auto principal = PrincipalOf(tls_->ssl);
    tls_->status = principal.status();
    if (!principal.ok()) return Handshake::kFailed;
    tls_->principal = *std::move(principal);
    tls_->kernel_encrypts = BIO_get_ktls_send(SSL_get_wbio(tls_->ssl));
    return Handshake::kDone;
  }
  const int error = errno;
  switch (SSL_get_error(tls_->ssl, result)) {
    case SSL_ERROR_WANT_READ:
      return Handshake::kReads;
    case SSL_ERROR_WANT_WRITE:
      return Handshake::kWrites;
    case SSL_ERROR_SYSCALL:
      ERR_clear_error();
      tls_->status = absl::UnavailableError(
          error == 0 ? "connection closed during the TLS handshake"
                     : strerror(error));
      return Handshake::kFailed;
    default:
      break;
  }
  const long verified = SSL_get_verify_result(tls_->ssl);
  tls_->status = absl::UnauthenticatedError(
      verified != X509_V_OK
          ? absl::StrCat("its certificate was rejected: ",
                         X509_verify_cert_error_string(verified))
          : absl::StrCat("TLS handshake failed: ", TlsError()));
  return Handshake::kFailed;
}

bool Stream::kernel_encrypts() const {
  return tls_ != nullptr && tls_->kernel_encrypts;
}

const absl::Status& Stream::status() const { return tls_->status; }

const std::shared_ptr<const Principal>& Stream::principal() const {
  static const auto* const nobody = new std::shared_ptr<const Principal>();
  return tls_ == nullptr ? *nobody : tls_->principal;
}

}  // namespace kv739

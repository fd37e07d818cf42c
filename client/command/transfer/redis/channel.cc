#include "client/command/transfer/redis/channel.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "client/admin/steady_time.h"
#include "kv/net/dialer.h"
#include "kv/text/text.h"

namespace kv739::command::transfer::redis {
namespace {

absl::Status SocketError(absl::string_view what, int error) {
  return absl::UnavailableError(absl::StrCat(what, ": ", std::strerror(error)));
}

absl::Status TlsFileError(absl::string_view what, const std::string& path) {
  return absl::InvalidArgumentError(absl::StrCat(
      "cannot load the ", what, " ", Escape(path), ": ", TlsError()));
}

absl::Status LoadTlsFiles(const TlsFiles& files, SSL_CTX* context) {
  if ((files.ca.empty()
           ? SSL_CTX_set_default_verify_paths(context)
           : SSL_CTX_load_verify_file(context, files.ca.c_str())) != 1) {
    return TlsFileError("CA", files.ca);
  }
  if (files.certificate.empty()) return absl::OkStatus();
  if (SSL_CTX_use_certificate_chain_file(context, files.certificate.c_str()) !=
      1) {
    return TlsFileError("certificate", files.certificate);
  }
  if (SSL_CTX_use_PrivateKey_file(context, files.key.c_str(),
                                  SSL_FILETYPE_PEM) != 1 ||
      SSL_CTX_check_private_key(context) != 1) {
    return TlsFileError("key", files.key);
  }
  return absl::OkStatus();
}

bool ExpectHost(const std::string& host, SSL* ssl) {
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host.c_str()) == 1) {
    return true;
  }
  return SSL_set1_host(ssl, host.c_str()) == 1 &&
         SSL_set_tlsext_host_name(ssl, host.c_str()) == 1;
}

absl::Status TlsFailure(const SSL* ssl, int error) {
  if (error == SSL_ERROR_ZERO_RETURN) {
    return absl::UnavailableError("the server closed the connection");
  }
  if (const auto result = SSL_get_verify_result(ssl); result != X509_V_OK) {
    return absl::PermissionDeniedError(
        absl::StrCat("the server's certificate is not trusted: ",
                     X509_verify_cert_error_string(result),
                     "; check the host name and --redis-ca"));
  }
  return absl::PermissionDeniedError(
      absl::StrCat("TLS failed: ", TlsError(),
                   "; check that the port uses TLS, and whether it needs "
                   "--redis-cert and --redis-key"));
}

}  // namespace

absl::Status Channel::Connect(const Endpoint& endpoint) {
  const auto addresses = ResolveHostPort(endpoint.address.ToString());
  if (!addresses.ok()) return addresses.status();
  SetTimeout(endpoint.connect_timeout);
  Dialer dialer(endpoint.address.ToString(), *addresses);
  socket_ = dialer.Wait(absl::ToChronoMilliseconds(timeout_));
  if (!socket_) {
    return dialer.error() == ETIMEDOUT
               ? absl::UnavailableError("no response within " +
                                        absl::FormatDuration(timeout_))
               : SocketError("cannot connect", dialer.error());
  }
  const int on = 1;
  (void)setsockopt(socket_.fd(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  return endpoint.tls ? StartTls(endpoint) : absl::OkStatus();
}

void Channel::SetTimeout(absl::Duration timeout) {
  timeout_ = timeout;
  deadline_ = admin::SteadyNow() + timeout;
}

absl::Status Channel::Write(absl::string_view bytes) {
  if (ssl_ == nullptr) return WriteSocket(bytes);
  const int size = static_cast<int>(bytes.size());
  return RunTls([&] { return SSL_write(ssl_.get(), bytes.data(), size); })
      .status();
}

absl::StatusOr<absl::string_view> Channel::Read() {
  if (ssl_ == nullptr) return ReadSocket();
  const absl::StatusOr<int> size = RunTls([this] {
    return SSL_read(ssl_.get(), buffer_.data(),
                    static_cast<int>(buffer_.size()));
  });
  if (!size.ok()) return size.status();
  return absl::string_view(buffer_.data(), static_cast<size_t>(*size));
}

absl::Status Channel::StartTls(const Endpoint& endpoint) {
  const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context(
      SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
  if (context == nullptr) return absl::InternalError(TlsError());
  SSL_CTX_set_min_proto_version(context.get(), TLS1_2_VERSION);
  SSL_CTX_set_verify(context.get(), SSL_VERIFY_PEER, nullptr);
  absl::Status status = LoadTlsFiles(endpoint.tls_files, context.get());
  if (!status.ok()) return status;
  ssl_.reset(SSL_new(context.get()));
  if (ssl_ == nullptr || !ExpectHost(endpoint.address.host, ssl_.get())) {
    return absl::InternalError(TlsError());
  }
  // In memory, because OpenSSL's own writes to a socket raise SIGPIPE.
  SSL_set_bio(ssl_.get(), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
  status = RunTls([this] { return SSL_connect(ssl_.get()); }).status();
  if (!absl::IsUnavailable(status)) return status;
  return absl::UnavailableError(absl::StrCat(
      "TLS handshake: ", status.message(), "; does the port use TLS?"));
}

absl::StatusOr<int> Channel::RunTls(absl::FunctionRef<int()> call) {
  while (true) {
    ERR_clear_error();
    const int result = call();
    const int error = SSL_get_error(ssl_.get(), result);
    if (result <= 0 && error != SSL_ERROR_WANT_READ) {
      return TlsFailure(ssl_.get(), error);
    }
    BIO* output = SSL_get_wbio(ssl_.get());
    char* data = nullptr;
    const auto size = static_cast<size_t>(BIO_get_mem_data(output, &data));
    if (absl::Status sent = WriteSocket({data, size}); !sent.ok()) return sent;
    (void)BIO_reset(output);
    if (result > 0) return result;
    const absl::StatusOr<absl::string_view> input = ReadSocket();
    if (!input.ok()) return input.status();
    BIO_write(SSL_get_rbio(ssl_.get()), input->data(),
              static_cast<int>(input->size()));
  }
}

absl::Status Channel::Await(int16_t event) {
  while (true) {
    const int64_t left_ms =
        absl::ToInt64Milliseconds(deadline_ - admin::SteadyNow());
    if (left_ms < 0) {
      return absl::UnavailableError("no response within " +
                                    absl::FormatDuration(timeout_));
    }
    pollfd wanted = {socket_.fd(), event, 0};
    const int ready = poll(
        &wanted, 1, static_cast<int>(std::min<int64_t>(left_ms + 1, INT_MAX)));
    if (ready > 0) return absl::OkStatus();
    if (ready < 0 && errno != EINTR) return SocketError("poll failed", errno);
  }
}

absl::Status Channel::WriteSocket(absl::string_view bytes) {
  while (!bytes.empty()) {
    if (absl::Status status = Await(POLLOUT); !status.ok()) return status;
    const ssize_t sent =
        send(socket_.fd(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent >= 0) {
      bytes.remove_prefix(static_cast<size_t>(sent));
    } else if (errno != EAGAIN && errno != EINTR) {
      return SocketError("the connection was lost", errno);
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<absl::string_view> Channel::ReadSocket() {
  while (true) {
    if (absl::Status status = Await(POLLIN); !status.ok()) return status;
    const ssize_t size = recv(socket_.fd(), buffer_.data(), buffer_.size(), 0);
    if (size > 0) {
      return absl::string_view(buffer_.data(), static_cast<size_t>(size));
    }
    if (size == 0) {
      return absl::UnavailableError("the server closed the connection");
    }
    if (errno != EAGAIN && errno != EINTR) {
      return SocketError("the connection was lost", errno);
    }
  }
}

}  // namespace kv739::command::transfer::redis

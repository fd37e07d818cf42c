#include "tests/integration/security/tls_cluster.h"

#include <poll.h>
#include <sys/uio.h>

#include <cerrno>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "kv/net/stream.h"
#include "proto/grpc_tls.h"

namespace kv739::test {

void Certificates::Make(std::vector<std::string> words) const {
  words.insert(words.begin(), {CommandProgram(), "cert"});
  words.insert(words.end(), {"--dir", dir_.path()});
  const auto made = RunCommand(words, kPatience);
  ASSERT_TRUE(made.ok()) << made.status();
  ASSERT_EQ(made->code, kOk) << made->error;
}

TlsFiles Certificates::Of(const std::string& name,
                          const Certificates& ca) const {
  TlsFiles files = {.ca = ca.Path("ca.crt")};
  if (!name.empty()) {
    files.certificate = Path(name + ".crt");
    files.key = Path(name + ".key");
  }
  return files;
}

std::string Certificates::Settings(const std::string& mode) const {
  return absl::StrCat(kTestSettings, "tls:\n  mode: ", mode,
                      "\n  ca: ", Path("ca.crt"),
                      "\n  certificate: ", Path("localhost.crt"),
                      "\n  key: ", Path("localhost.key"),
                      "\n  revoked: ", Path("revoked.crl"), "\n");
}

std::string WithTls(const std::string& config, const TlsFiles& files,
                    const std::string& mode) {
  return absl::StrCat(config, "?ca=", files.ca, "&cert=", files.certificate,
                      "&key=", files.key, "&tls=", mode);
}

std::shared_ptr<TlsContext> ContextOf(const TlsFiles& files) {
  auto context = TlsContext::Make(files);
  EXPECT_TRUE(context.ok()) << context.status();
  return context.value_or(nullptr);
}

std::shared_ptr<grpc::ChannelCredentials> CredentialsOf(const TlsFiles& files) {
  return GrpcSecurity(ContextOf(files)).For("");
}

absl::StatusOr<std::string> ExchangeTls(
    uint16_t port, const TlsContext& tls, const std::string& bytes,
    const std::string& opening, std::shared_ptr<const Principal>* server) {
  const auto addresses = ResolveHostPort(absl::StrCat("127.0.0.1:", port));
  if (!addresses.ok()) return addresses.status();
  Stream stream(StartConnecting(addresses->front()));
  const auto wait = [&stream](short events) {
    pollfd waiting = {stream.fd(), events, 0};
    return poll(&waiting, 1,
                static_cast<int>(absl::ToInt64Milliseconds(kPatience))) == 1;
  };
  const auto write = [&](const std::string& text) {
    const iovec part = {const_cast<char*>(text.data()), text.size()};
    return stream.Write({&part, 1}) == static_cast<ssize_t>(text.size());
  };
  if (!wait(POLLOUT) || !write(opening)) {
    return absl::UnavailableError(strerror(errno));
  }
  stream.BeginTls(tls, /*as_server=*/false);
  Stream::Handshake step = stream.Shake();
  while (step == Stream::Handshake::kReads ||
         step == Stream::Handshake::kWrites) {
    if (!wait(step == Stream::Handshake::kReads ? POLLIN : POLLOUT)) {
      return absl::DeadlineExceededError("the handshake does not end");
    }
    step = stream.Shake();
  }
  if (step == Stream::Handshake::kFailed) return stream.status();
  if (server != nullptr) *server = stream.principal();
  if (!write(bytes)) return absl::UnavailableError(strerror(errno));
  std::string answer;
  char buffer[16384];
  while (true) {
    const ssize_t n = stream.Read(absl::MakeSpan(buffer));
    if (n > 0) {
      answer.append(buffer, static_cast<size_t>(n));
    } else if (n < 0 && errno == EPROTO) {
      return stream.status();
    } else if (n == 0 || errno != EAGAIN) {
      return answer;
    } else if (!wait(POLLIN)) {
      return absl::DeadlineExceededError("no answer");
    }
  }
}

absl::Status RestartAsOperators(Cluster* cluster, int i) {
  const uint64_t group = cluster->only_group();
  cluster->Terminate(i);
  if (cluster->WaitExit(i) != 0) return absl::InternalError("no clean end");
  absl::Status started = cluster->Restart(i);
  if (!started.ok()) return started;
  const int leader = cluster->WaitForLeader(group);
  if (leader < 0) return absl::DeadlineExceededError("no leader");
  const auto before = cluster->Replica(leader, group);
  return before && Eventually([&] {
           const auto replica = cluster->Replica(i, group);
           return replica && replica->applied() >= before->applied();
         })
             ? absl::OkStatus()
             : absl::DeadlineExceededError("it does not catch up");
}

}  // namespace kv739::test

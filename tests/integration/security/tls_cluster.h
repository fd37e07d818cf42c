// Clusters with TLS: certificates made as operators make them, and connections
// of every kind with them.
#ifndef KV739_TESTS_INTEGRATION_SECURITY_TLS_CLUSTER_H_
#define KV739_TESTS_INTEGRATION_SECURITY_TLS_CLUSTER_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "kv/net/tls.h"
#include "tests/integration/cluster/cluster_test.h"

namespace kv739::test {

// Of one CA, in a directory of their own.
class Certificates {
 public:
  Certificates() { Make({"ca"}); }

  // `kv739 cert` with these words.
  void Make(std::vector<std::string> words) const;
  std::string Path(const std::string& file) const {
    return dir_.path() + "/" + file;
  }
  // What user `name` has, who trusts `ca`; "": no certificate.
  TlsFiles Of(const std::string& name, const Certificates& ca) const;
  TlsFiles Of(const std::string& name) const { return Of(name, *this); }
  // For servers that have the certificate "localhost".
  std::string Settings(const std::string& mode) const;

 private:
  TempDir dir_;
};

// As a cluster is named to lib739kv.
std::string WithTls(const std::string& config, const TlsFiles& files,
                    const std::string& mode = "require");

std::shared_ptr<TlsContext> ContextOf(const TlsFiles& files);
std::shared_ptr<grpc::ChannelCredentials> CredentialsOf(const TlsFiles& files);

// As Exchange(), behind `opening` and a handshake, whose failure it says. The
// other side's certificate goes to `server` if that is not null.
absl::StatusOr<std::string> ExchangeTls(
    uint16_t port, const TlsContext& tls, const std::string& bytes,
    const std::string& opening = "",
    std::shared_ptr<const Principal>* server = nullptr);

// Stops server i and starts it again; OK once it has what the others had when
// it came. Of clusters with one group.
absl::Status RestartAsOperators(Cluster* cluster, int i);

}  // namespace kv739::test

#endif  // KV739_TESTS_INTEGRATION_SECURITY_TLS_CLUSTER_H_

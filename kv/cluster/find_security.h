// How a client shows who it is and makes sure of the servers: as the program
// says, else as its connection string does, else as the environment does.
#ifndef KV739_KV_FIND_SECURITY_H_
#define KV739_KV_FIND_SECURITY_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "kv/cluster/find_cluster.h"
#include "kv/net/tls.h"

namespace kv739::kv {

struct ClientSecurity {
  TlsFiles files;  // no `ca`: no TLS
  std::string token;
  // "prefer": servers without TLS will do, too; "off": it is not used whatever
  // else is said; "require" or ""
  std::string mode;
  // Inside a server: its context, which has loaded `files` already.
  std::shared_ptr<TlsContext> context = nullptr;

  bool prefers() const { return mode == "prefer"; }
};

// The other parameters of a connection string; empty if they are absent.
struct ClientScope {
  std::string key_namespace;  // namespace=
  std::string zone;
};

// Cuts `?ca=FILE&cert=FILE&key=FILE&revoked=FILE&token=TOKEN&tls=prefer` off
// `config` if that is no file's name, and fills in what `given` leaves out from
// there, then from KV739_CA, KV739_CERT, KV739_KEY, KV739_REVOKED, KV739_TOKEN
// (not beside a given certificate) and KV739_TLS; tls=off leaves all of it out.
// Without a CA it looks for cluster.pem (cluster_pem.h).
// `namespace=NAME` and `zone=ZONE` go to *scope; without `scope`, a namespace
// is an error. INVALID_ARGUMENT names what is wrong.
absl::StatusOr<ClientSecurity> FindSecurity(const ClientSecurity& given,
                                            const GetEnv& env,
                                            std::string* config,
                                            ClientScope* scope = nullptr);

// Null without a CA. Errors of TlsContext::Make().
absl::StatusOr<std::shared_ptr<TlsContext>> MakeTls(
    const ClientSecurity& security);

}  // namespace kv739::kv

#endif  // KV739_KV_FIND_SECURITY_H_

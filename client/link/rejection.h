// Tells "not allowed" from "down", and words it once for the library and all
// commands. Values, no threads.
#ifndef KV739_CLIENT_LINK_REJECTION_H_
#define KV739_CLIENT_LINK_REJECTION_H_

#include <string>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"

namespace kv739::client {

// gRPC does not say why a connection failed, so its callers learn the reason
// from a get of this key, which is given this long.
inline constexpr absl::string_view kProbeKey = "kv739_ping";
inline constexpr int kProbeTimeoutMs = 1000;

// Whether a gRPC call may have failed because of TLS or credentials.
inline bool MayBeRejection(const absl::Status& status) {
  return absl::IsUnauthenticated(status) ||
         (absl::IsUnavailable(status) &&
          !absl::StrContains(status.message(), "onnection refused"));
}

// Whether TLS failed by a decision of either side, and not because the
// connection broke.
inline bool IsTlsRejection(const absl::Status& status) {
  return absl::IsUnauthenticated(status) &&
         (absl::StrContains(status.message(), "certificate") ||
          absl::StrContains(status.message(), "alert"));
}

// What a rejection is about.
enum class Rejected {
  kPlaintext,          // the server: a connection without TLS
  kTls,                // the server: a connection with TLS
  kAnonymous,          // the server: one without credentials
  kToken,              // the server
  kClientCertificate,  // the server
  kServerCertificate,  // this client
};

// The reason, and the options that help.
inline std::string ExplainRejection(Rejected what, absl::string_view reason) {
  switch (what) {
    case Rejected::kPlaintext:
      return absl::StrCat(
          reason,
          "; put cluster.pem beside the cluster file or in ~/.config/kv739, or "
          "pass the cluster's CA certificate with --ca (KV739_CA)");
    case Rejected::kTls:
      return absl::StrCat(
          "the server does not accept TLS (", reason,
          "); omit --ca (KV739_CA) and cluster.pem, or set KV739_TLS=prefer");
    case Rejected::kAnonymous:
      return absl::StrCat(reason,
                          "; use --cert and --key (KV739_CERT, KV739_KEY), or "
                          "--token (KV739_TOKEN)");
    case Rejected::kToken:
      return absl::StrCat(reason,
                          "; check --token (KV739_TOKEN), or have an admin run "
                          "`kv739 token add`");
    case Rejected::kServerCertificate:
      return absl::StrCat(
          "this client does not trust the server: ", reason,
          "; check --ca (KV739_CA) or cluster.pem, and the server's "
          "certificate");
    case Rejected::kClientCertificate:
      break;
  }
  // A TLS alert does not say whose certificate it is about.
  std::string text(reason);
  if (absl::StrContains(reason, "alert certificate expired")) {
    text = absl::StrCat("the client certificate has expired (", reason, ")");
  } else if (absl::StrContains(reason, "alert unknown ca")) {
    text = absl::StrCat(
        "the server does not trust the CA of the client certificate (", reason,
        ")");
  } else if (absl::StrContains(reason, " alert ")) {
    text = absl::StrCat("the server does not accept the client certificate (",
                        reason, ")");
  }
  return text +
         "; use a valid one with --cert and --key (KV739_CERT, KV739_KEY)";
}

}  // namespace kv739::client

#endif  // KV739_CLIENT_LINK_REJECTION_H_

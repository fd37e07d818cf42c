// A DNS name that lists the servers of a cluster, by A and AAAA records or by
// SRV records. Lookups use the system's resolver and its search domains.
#ifndef KV739_KV_CLUSTER_DNS_NAME_H_
#define KV739_KV_CLUSTER_DNS_NAME_H_

#include <cstddef>
#include <cstdint>
#include <future>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/cluster/cluster_file.h"

namespace kv739::kv {

inline constexpr uint16_t kDefaultDnsPort = 50051;
// Further records are ignored.
inline constexpr size_t kMaxDnsServers = 1024;

struct DnsName {
  std::string name;                 // may end with a dot
  uint16_t port = kDefaultDnsPort;  // SRV records have their own
  bool srv = false;

  // Whether `text` begins with dns:// or dns+srv://.
  static bool IsUrl(absl::string_view text);
  // `dns://NAME[:PORT]` or `dns+srv://NAME`. Without a scheme, a name that
  // begins with an underscore means SRV records.
  static absl::StatusOr<DnsName> Parse(absl::string_view text,
                                       uint16_t default_port = kDefaultDnsPort);
  // Nothing unless `text` is a valid URL.
  static std::optional<DnsName> OfUrl(absl::string_view text);
  std::string ToUrl() const;
};

// Sorted, without duplicates, and never empty.
using DnsAnswer = absl::StatusOr<std::vector<Address>>;

// Does not block. The lookup has a thread of its own, which ends at the
// resolver's timeout; the future may be dropped before that.
std::future<DnsAnswer> StartLookup(const DnsName& name);

// For a client. Nothing if there is no record, or no response in two seconds.
std::optional<ClusterFile> LookUpServers(const DnsName& name);

ClusterFile FileOfServers(const std::vector<Address>& servers);

// The targets of the SRV records in a DNS response. Skips unusable records.
std::vector<Address> ReadSrvResponse(absl::string_view response);

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_DNS_NAME_H_

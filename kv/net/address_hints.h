// Addresses that this process knows better than DNS, whose caches may still
// have an old one. AddressResolver lists a hint before what DNS says.
// Thread-safe.
#ifndef KV739_KV_NET_ADDRESS_HINTS_H_
#define KV739_KV_NET_ADDRESS_HINTS_H_

#include <map>
#include <string>

namespace kv739 {

// Replaces all hints. Each maps "name:port" to a numeric "address:port".
void SetAddressHints(std::map<std::string, std::string> hints);

}  // namespace kv739

#endif  // KV739_KV_NET_ADDRESS_HINTS_H_

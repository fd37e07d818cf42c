#include "kv/net/address_hints.h"

#include <gtest/gtest.h>

#include <cstring>

#include "kv/net/address_resolver.h"

namespace kv739 {
namespace {

TEST(AddressHintsTest, AHintComesFirstAndNeedsNoLookup) {
  SetAddressHints({{"localhost:7", "127.0.0.9:7"}});
  AddressResolver::Addresses found;
  AddressResolver().Resolve("localhost:7",
                            [&found](auto answer) { found = answer.value(); });
  SetAddressHints({});
  ASSERT_EQ(found.size(), 1u);
  const SocketAddress hint = ResolveHostPort("127.0.0.9:7").value().front();
  EXPECT_EQ(std::memcmp(&found[0].storage, &hint.storage, hint.size), 0);
}

}  // namespace
}  // namespace kv739

// Where a server listens, for hosts files as they are found on real hosts. This
// program has a hosts file of its own.
#include "server/os/bind_address.h"

#include <net/if.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/socket.h>

#include "absl/strings/str_format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/os/listen_address.h"
#include "server/os/local_address.h"
#include "tests/support/process/private_world.h"
#include "tests/support/process/process.h"

namespace kv739::server {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

const char kHosts[] = R"(127.0.0.1 localhost vm
::1 localhost ip6-localhost
127.0.1.1 db1
203.0.113.2 db2
203.0.113.9 floating
)";

class BindAddressTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() { *world_ = test::EnterPrivateWorld(true); }
  void SetUp() override {
    if (!world_->ok()) GTEST_SKIP() << world_->message();
    test::WriteFile(dir_.path() + "/hosts", kHosts);
    ASSERT_EQ(mount((dir_.path() + "/hosts").c_str(), "/etc/hosts", nullptr,
                    MS_BIND, nullptr),
              0);
  }
  void TearDown() override {
    if (world_->ok()) umount2("/etc/hosts", MNT_DETACH);
  }

  static std::string Choose(const std::string& bind, const std::string& self,
                            const std::vector<std::string>& others) {
    std::vector<kv::Address> addresses;
    addresses.reserve(others.size());
    for (const std::string& other : others) {
      addresses.push_back(*kv::Address::Parse(other));
    }
    const auto chosen =
        ChooseBindAddress(bind, *kv::Address::Parse(self), addresses);
    return chosen.ok() ? *chosen : std::string(chosen.status().message());
  }

  inline static absl::Status* const world_ = new absl::Status;
  test::TempDir dir_;
};

TEST_F(BindAddressTest, AnOwnNameThatIsLoopbackIsForOthersToo) {
  EXPECT_EQ(Choose("auto", "db1:5", {"db1:5", "db2:5"}), "*:5");
  EXPECT_EQ(Choose("auto", "vm:5", {"vm:5", "vm:6", "203.0.113.3:5"}), "*:5");
  // Who cannot be found now is not here.
  EXPECT_EQ(Choose("auto", "db1:5", {"unknown.invalid:5"}), "*:5");
}

TEST_F(BindAddressTest, ServersOfOneHostKeepToTheLoopback) {
  EXPECT_EQ(Choose("auto", "vm:5", {"vm:5", "vm:6", "localhost:7"}), "vm:5");
  EXPECT_EQ(Choose("auto", "db1:5", {"db1:5", "127.0.0.1:6"}), "db1:5");
}

TEST_F(BindAddressTest, WhoSaysLoopbackMeansIt) {
  EXPECT_EQ(Choose("auto", "localhost:5", {"db2:5"}), "localhost:5");
  EXPECT_EQ(Choose("auto", "127.0.1.1:5", {"db2:5"}), "127.0.1.1:5");
  EXPECT_EQ(Choose("auto", "[::1]:5", {"db2:5"}), "[::1]:5");
  EXPECT_EQ(Choose("auto", "ip6-localhost:5", {"db2:5"}), "ip6-localhost:5");
}

TEST_F(BindAddressTest, OtherNamesAreTakenAsTheyAre) {
  EXPECT_EQ(Choose("auto", "db2:5", {"db1:5"}), "db2:5");
  EXPECT_EQ(Choose("auto", "203.0.113.7:5", {"db1:5"}), "203.0.113.7:5");
  EXPECT_THAT(Choose("auto", "unknown.invalid:5", {}),
              HasSubstr("cannot resolve"));
}

TEST_F(BindAddressTest, WhatIsSaidCounts) {
  EXPECT_EQ(Choose("10.0.0.1", "unknown.invalid:5", {"db2:5"}), "10.0.0.1:5");
  EXPECT_EQ(Choose("10.0.0.1:6", "db1:5", {"db2:5"}), "10.0.0.1:6");
  EXPECT_EQ(Choose("localhost", "db1:5", {"db2:5"}), "localhost:5");
  for (const char* every : {"::", "[::]", "[::]:5"}) {
    EXPECT_EQ(Choose(every, "db1:5", {}), "*:5") << every;
  }
  EXPECT_EQ(Choose("0.0.0.0", "db1:5", {}), "0.0.0.0:5");
  EXPECT_EQ(Choose("[::1]", "db1:5", {}), "[::1]:5");
  EXPECT_EQ(Choose("[::1]:6", "db1:5", {}), "[::1]:6");
}

TEST_F(BindAddressTest, EveryAddressIsThatOfBothFamilies) {
  // A network of this program's own: the port is free.
  const auto listening = ListenOn("*:7390");
  ASSERT_TRUE(listening.ok()) << listening.status();
  EXPECT_THAT(listening->addresses,
              testing::AnyOf(ElementsAre("0.0.0.0:7390", "[::]:7390"),
                             ElementsAre("0.0.0.0:7390")));
  EXPECT_THAT(std::string(ListenOn("127.0.0.1:7390").status().message()),
              HasSubstr("port 7390 in use"));
}

TEST_F(BindAddressTest, AnAddressOfNoInterfaceNamesTheWayOut) {
  const absl::Status status = ListenOn("floating:5").status();
  EXPECT_EQ(status.code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_THAT(std::string(status.message()), HasSubstr("--bind"));
  EXPECT_THAT(std::string(status.message()), HasSubstr("floating:5"));
}

// ---- who comes to it ----

SocketAddress Numeric(const std::string& address) {
  return ResolveHostPort(address, /*numeric_only=*/true)->front();
}

const sockaddr* Generic(const SocketAddress& address) {
  return reinterpret_cast<const sockaddr*>(&address.storage);
}

// Gives the loopback interface one more address.
bool AddAddress(const std::string& address) {
  const Socket any(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  ifreq request = {};
  absl::SNPrintF(request.ifr_name, sizeof request.ifr_name, "lo:1");
  request.ifr_addr = *Generic(Numeric(address + ":0"));
  return ioctl(any.fd(), SIOCSIFADDR, &request) == 0;
}

// The accepted end of a connection.
Socket Connect(const std::string& from, const std::string& to) {
  const auto listening = ListenOn(to);
  if (!listening.ok()) return Socket();
  const SocketAddress source = Numeric(from + ":0");
  const SocketAddress target = Numeric(to);
  const Socket client(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (bind(client.fd(), Generic(source), source.size) != 0 ||
      connect(client.fd(), Generic(target), target.size) != 0) {
    return Socket();
  }
  return Socket(accept(listening->sockets[0].fd(), nullptr, nullptr));
}

TEST_F(BindAddressTest, OurOwnConnectionKeepsNoServerFromItsPort) {
  const absl::StatusOr<Listening> first = ListenOn("127.0.0.1:0");
  ASSERT_TRUE(first.ok()) << first.status();
  const Socket connection =
      StartConnecting(ResolveHostPort(first->addresses[0])->front());
  sockaddr_storage own = {};
  socklen_t size = sizeof own;
  ASSERT_EQ(
      getsockname(connection.fd(), reinterpret_cast<sockaddr*>(&own), &size),
      0);
  EXPECT_EQ(ListenOn(FormatAddress(own)).status(), absl::OkStatus());
}

TEST_F(BindAddressTest, ConnectionsShowWhetherTheyComeFromThisHost) {
  const std::string own = "203.0.113.7";
  ASSERT_TRUE(AddAddress(own));
  const Socket by_name = Connect("127.0.0.1", "127.0.0.1:7391");
  const Socket by_address = Connect(own, own + ":7392");
  // As from a host elsewhere: to another address than its own.
  const Socket from_afar = Connect(own, "127.0.0.1:7393");
  ASSERT_TRUE(by_name && by_address && from_afar);
  EXPECT_TRUE(ComesFromThisHost(by_name.fd()));
  EXPECT_TRUE(ComesFromThisHost(by_address.fd()));
  EXPECT_FALSE(ComesFromThisHost(from_afar.fd()));
  EXPECT_FALSE(ComesFromThisHost(-1));
  EXPECT_TRUE(ComeFromOneHost(by_address.fd(), from_afar.fd()));
  EXPECT_FALSE(ComeFromOneHost(by_address.fd(), by_name.fd()));
  EXPECT_FALSE(ComeFromOneHost(-1, -1));
}

}  // namespace
}  // namespace kv739::server

// Who comes to a shared port: peers, others, and those who never say.
#include "server/peer/acceptor.h"

#include <sys/resource.h>
#include <unistd.h>

#include <atomic>
#include <condition_variable>
#include <mutex>
#include <random>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "tests/unit/server/peer/raw_peer.h"

namespace kv739::server {
namespace {

class AcceptorTest : public ::testing::Test {
 protected:
  ~AcceptorTest() override {
    poller_.Stop();
    if (acceptor_ != nullptr) acceptor_->Stop();
  }
  void Start(absl::Duration patience, size_t max_undecided) {
    Prepare(patience, max_undecided);
    poller_.Start();
  }
  // Listens, and takes nobody yet.
  void Prepare(absl::Duration patience, size_t max_undecided) {
    auto listening = ListenOn("127.0.0.1:0");
    ASSERT_TRUE(listening.ok()) << listening.status();
    port_ = listening->port;
    Acceptor::Options options;
    options.patience = patience;
    options.max_undecided = max_undecided;
    options.descriptors =
        std::make_shared<ClientDescriptors>(options.access, [this] {
          return OpenFiles{1'000'000, for_clients_.load()};
        });
    options.is_of_cluster = [this](int) { return of_cluster_.load(); };
    options.on_peer = [this](Stream, const PeerIdentity& identity) {
      Add(absl::StrCat("peer ", identity.from.value()));
    };
    options.on_bad_peer = [this](int, const absl::Status&) { Add("bad"); };
    options.on_stranger = [this](const std::string&, const absl::Status&) {
      Add("stranger");
    };
    options.on_other = [this](Socket socket, int, bool,
                              SharedPool::Place place) {
      if (!place.Claim(nullptr).ok()) return;
      char bytes[64];
      const ssize_t n = recv(socket.fd(), bytes, sizeof bytes, 0);
      Add(absl::StrCat("other ",
                       absl::string_view(bytes, static_cast<size_t>(n))));
    };
    acceptor_ = std::make_unique<Acceptor>(&poller_, std::move(options));
    acceptor_->Start(std::move(listening->sockets));
  }
  void Add(std::string what) {
    const std::lock_guard lock(mutex_);
    seen_.push_back(std::move(what));
    changed_.notify_all();
  }
  std::vector<std::string> Await(size_t count) {
    std::unique_lock lock(mutex_);
    EXPECT_TRUE(changed_.wait_for(lock, absl::ToChronoSeconds(kPatience),
                                  [&] { return seen_.size() >= count; }));
    return seen_;
  }
  static std::string Opening(uint64_t from) {
    return RawPeer::Opening({1, raft::NodeId(from), raft::NodeId(2), 3});
  }

  Poller poller_;
  std::atomic<uint64_t> for_clients_{1'000'000};
  std::atomic<bool> of_cluster_{false};
  std::unique_ptr<Acceptor> acceptor_;
  int port_ = 0;
  std::mutex mutex_;  // guards seen_
  std::condition_variable changed_;
  std::vector<std::string> seen_;
};

TEST_F(AcceptorTest, EachIsHandedToWhomItWants) {
  Start(absl::Hours(1), 16);
  RawPeer peer(port_);
  peer.Say(Opening(7));
  EXPECT_EQ(Await(1)[0], "peer 7");
  // All bytes are still there for whoever gets it.
  RawPeer other(port_);
  other.Say("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
  EXPECT_EQ(Await(2)[1], "other PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
  // The first bytes of the magic, then something else.
  RawPeer almost(port_);
  almost.Say(std::string(kPeerMagic.substr(0, 3)));
  almost.Say("!");
  EXPECT_EQ(Await(3)[2], absl::StrCat("other ", kPeerMagic.substr(0, 3), "!"));
  RawPeer bad(port_);
  bad.Say(std::string(kPeerMagic) + std::string(100, 'x'));
  EXPECT_EQ(Await(4)[3], "bad");
  EXPECT_TRUE(bad.Ended());
}

TEST_F(AcceptorTest, HalfAnOpeningAtEachByteIsWaitedFor) {
  Start(absl::Hours(1), 100);
  const std::string opening = Opening(9);
  std::vector<std::unique_ptr<RawPeer>> peers;
  for (size_t n = 0; n <= opening.size(); ++n) {
    peers.push_back(std::make_unique<RawPeer>(port_));
    peers.back()->Say(opening.substr(0, n));
  }
  Await(1);  // the last one
  for (size_t n = 0; n < opening.size(); ++n) {
    EXPECT_EQ(Await(0).size(), n + 1);
    peers[n]->Say(opening.substr(n));
    EXPECT_EQ(Await(n + 2).back(), "peer 9");
  }
}

TEST_F(AcceptorTest, WhoSaysTooLittleIsSentAwayInTime) {
  Start(absl::Milliseconds(20), 100);
  std::vector<std::unique_ptr<RawPeer>> peers;
  for (size_t n = 0; n < kOpeningBytes; n += 5) {
    peers.push_back(std::make_unique<RawPeer>(port_));
    peers.back()->Say(Opening(9).substr(0, n));
  }
  for (const auto& peer : peers) EXPECT_TRUE(peer->Ended());
  EXPECT_TRUE(Await(0).empty());
  RawPeer peer(port_);
  peer.Say(Opening(7));
  EXPECT_EQ(Await(1)[0], "peer 7");
}

TEST_F(AcceptorTest, OfTooManyTheOldestGo) {
  Start(absl::Hours(1), 8);
  std::vector<std::unique_ptr<RawPeer>> peers;
  for (int i = 0; i < 50; ++i) {
    peers.push_back(std::make_unique<RawPeer>(port_));
    ASSERT_TRUE(peers.back()->connected());
  }
  for (int i = 0; i < 42; ++i) EXPECT_TRUE(peers[i]->Ended()) << i;
  // The others are still heard, and so is a new one among them.
  peers[49]->Say(Opening(7));
  EXPECT_EQ(Await(1)[0], "peer 7");
  for (int i = 42; i < 49; ++i) {
    peers[i]->Say(Opening(static_cast<uint64_t>(i)));
    EXPECT_EQ(Await(static_cast<size_t>(i) - 40).back(),
              absl::StrCat("peer ", i));
  }
}

TEST_F(AcceptorTest, ClientsLeaveRoomForPeersAndFiles) {
  Start(absl::Hours(1), 1000);
  for_clients_ = 0;
  for (int i = 0; i < 50; ++i) {
    RawPeer client(port_);
    client.Say("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    EXPECT_TRUE(client.Ended());
  }
  // Those who say nothing may be peers, but not many.
  std::vector<std::unique_ptr<RawPeer>> silent;
  for (size_t i = 0; i < Acceptor::kMaxUndecidedWhenFull + 5; ++i) {
    silent.push_back(std::make_unique<RawPeer>(port_));
  }
  for (size_t i = 0; i < 5; ++i) EXPECT_TRUE(silent[i]->Ended());
  silent[5]->Say(Opening(7));
  EXPECT_EQ(Await(1)[0], "peer 7");
  EXPECT_EQ(acceptor_->refused_clients(), 50u);
  // Who is of the cluster still gets through.
  of_cluster_ = true;
  silent[6]->Say("GET");
  EXPECT_EQ(Await(2)[1], "other GET");
  of_cluster_ = false;
  // Some have left.
  for_clients_ = 1'000'000;
  silent[7]->Say("GET");
  EXPECT_EQ(Await(3)[2], "other GET");
}

TEST(OpenFilesTest, OwnFilesHaveAQuarterAndNeverLessThanClientsLeaveThem) {
  rlimit before;
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &before), 0);
  const auto divided = [&before](rlim_t limit) {
    rlimit soft = before;
    soft.rlim_cur = limit;
    EXPECT_EQ(setrlimit(RLIMIT_NOFILE, &soft), 0);
    return CurrentOpenFiles().for_clients;
  };
  EXPECT_EQ(divided(1000), 750u);
  EXPECT_EQ(divided(300), 172u);
  EXPECT_EQ(divided(101), 50u);
  // What a shell allows is less than what the process may have.
  EXPECT_EQ(RaiseOpenFiles().limit, before.rlim_max);
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &before), 0);
}

TEST_F(AcceptorTest, WithoutAnyDescriptorConnectionsEndAndNobodyWaits) {
  Prepare(absl::Hours(1), 1000);
  std::vector<std::unique_ptr<RawPeer>> clients;
  for (int i = 0; i < 5; ++i) {
    clients.push_back(std::make_unique<RawPeer>(port_));
    clients.back()->Say("GET");
  }
  rlimit before;
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &before), 0);
  rlimit none = before;
  const int lowest_free = dup(0);
  ASSERT_GE(lowest_free, 0);
  close(lowest_free);
  none.rlim_cur = static_cast<rlim_t>(lowest_free);
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &none), 0);
  poller_.Start();
  for (const auto& client : clients) EXPECT_TRUE(client->Ended());
  EXPECT_EQ(acceptor_->refused_clients(), 5u);
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &before), 0);
  RawPeer peer(port_);
  peer.Say(Opening(7));
  EXPECT_EQ(Await(1)[0], "peer 7");
}

TEST_F(AcceptorTest, ACallerThatHasGivenUpGetsNoHandshake) {
  Prepare(absl::Hours(1), 1000);
  RawPeer(port_).Say(std::string(kTlsMagic));
  RawPeer(port_).Say("\x16\x03\x01 a handshake of gRPC");
  RawPeer waiting(port_);
  waiting.Say(Opening(7));
  poller_.Start();
  EXPECT_EQ(Await(1)[0], "peer 7");
}

TEST_F(AcceptorTest, WhoLeavesEarlyLeavesNothing) {
  Start(absl::Hours(1), 1000);
  for (int i = 0; i < 200; ++i) {
    RawPeer peer(port_);
    peer.Say(Opening(9).substr(0, static_cast<size_t>(i) % kOpeningBytes));
  }
  RawPeer peer(port_);
  peer.Say(Opening(7));
  EXPECT_EQ(Await(1)[0], "peer 7");
  // The ends came before or come soon; asked in the thread that owns it.
  for (bool empty = false; !empty;) {
    std::mutex mutex;
    std::condition_variable changed;
    bool answered = false;
    poller_.Post([&] {
      const std::lock_guard lock(mutex);
      empty = acceptor_->undecided() == 0;
      answered = true;
      changed.notify_one();
    });
    std::unique_lock lock(mutex);
    changed.wait(lock, [&] { return answered; });
  }
}

}  // namespace
}  // namespace kv739::server

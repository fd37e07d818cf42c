// Decides who a server is when it starts: it resumes, begins as listed in the
// cluster file, joins under a new id, or fails.
//
// A data directory with an identity decides, whatever the cluster file says.
// Only the server's address follows the file, unless the directory is a copy. A
// server with an empty directory may be new, or may have lost its disk and the
// votes on it. It asks other servers until it knows which (first_start.h). A
// cluster file, DNS (discovery.h) and a voucher (vouching.h) differ only in
// which servers it asks.
//
// Startup only computes (start_step.h), so the simulations run it too.
#ifndef KV739_SERVER_JOIN_STARTUP_H_
#define KV739_SERVER_JOIN_STARTUP_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "raft/options.h"
#include "server/join/inquiries.h"
#include "server/join/pacer.h"
#include "server/join/server_names.h"
#include "server/join/start_step.h"
#include "server/join/vouching.h"

namespace kv739::server {

// What the data directory holds.
struct StoredIdentity {
  std::optional<Identity> identity;
  bool initialized = false;                   // its replicas have been created
  std::shared_ptr<const kv::ClusterMap> map;  // of its cluster; may be null
};

// Looks up host names, which is needed only if a map has other names than the
// cluster file, or a loopback address.
struct Resolver {
  AddressesOf addresses_of;
  std::function<bool(const std::string& host)> is_local;
};

class Startup : public StartMachine {
 public:
  // `random` outlives it.
  Startup(StartOptions options, StoredIdentity stored, raft::Random* random,
          Resolver resolver);

  StartStep Next(absl::Time now, StartEvent event) override;
  void OnCall(const MemberCall& call) override;

 private:
  using Map = std::shared_ptr<const kv::ClusterMap>;

  // What the server is waiting for. Each state has one function below.
  enum class State : uint8_t {
    kNothing,
    kDnsAnswer,
    kServersInDns,
    kIncarnation,
    kVoucher,
    kServersInFile,  // the voucher passes through this twice
    kClusterMap,     // of any running server
    kMembers,        // at addresses that the saved map lacks
  };
  // What the server's port replies to inquiries.
  enum class Port : uint8_t { kClosed, kNew, kNothing, kMember };

  void Open();
  void OnDnsAnswer(const kv::DnsAnswer& answer);
  void OnServersInDns();
  void OnIncarnation(uint64_t reserved);
  void OnVoucher();
  void OnServersInFile();
  void OnClusterMap();
  void OnMembers();

  // These choose the next state, or decide.
  void StartByFile();
  void Resume();
  void ResumeWith(const Map& map);
  void AskMembers();
  void StartEmpty();
  void AwaitExistingCluster();
  void AskServersInFile(State state);
  void BeginAsListed(const Map& map, PeerIncarnations vouched);
  void JoinAgain(const Map& map, absl::string_view why);
  void JoinAsNew(const Map& map);
  void Decide(StartDecision::Kind kind, const Map& map);
  void Fail(absl::Status status);
  void FailAsRemoved(const kv::ClusterMap& map);
  void FailAsOtherCluster(uint64_t theirs);
  void FailAsElsewhere();

  void Enter(State state);
  void Wait(std::string reason, absl::Duration pause);
  void WaitAndAskAgain(std::string reason);
  void Announce(Port port = Port::kNew);
  void Withdraw();
  void Note(LogLevel level, EventType type, std::string text);
  void UseFile(kv::ClusterFile file);
  void KeepFirstChoicesOf(uint64_t cluster_id);
  bool TakeNames(const kv::ClusterMap& map);
  bool FileNamesAnother(const kv::ClusterMap& map) const;
  bool UsesVoucher() const;
  bool MayChangeAddresses() const;
  bool IsMoving() const;
  bool MustNotCreate() const;
  // This server's address in the saved map.
  const kv::Address& SavedAddress() const {
    return saved_->FindNode(identity_.value().node)->address;
  }
  std::string listen() const { return options_.listen.ToString(); }
  std::string Owner() const;

  StartOptions options_;  // DNS and other names change its file and address
  std::optional<Identity> identity_;
  const bool initialized_;
  const Map saved_;
  raft::Random* const random_;
  const Resolver resolver_;
  Map file_map_;                           // what options_.cluster says
  const kv::NodeInfo* in_file_ = nullptr;  // in file_map_; may be null
  uint64_t configured_cluster_id_ = 0;     // of the unchanged file
  uint64_t reserved_ = 0;
  Port port_ = Port::kClosed;
  absl::Time listening_since_ = absl::InfiniteFuture();
  std::optional<MemberCall> call_;
  bool asked_since_call_ = false;

  State state_ = State::kNothing;
  absl::Time now_;
  absl::Time entered_at_;
  StartStep step_;
  Pacer pacer_;
  Inquiries inquiries_;
  std::optional<VoucherWait> voucher_wait_;        // kVoucher
  size_t most_replies_ = 0;                        // kServersInFile
  std::optional<std::vector<Asked>> first_round_;  // the same, at the voucher
  absl::Time reject_at_ = absl::InfiniteFuture();  // kClusterMap
};

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_STARTUP_H_

#include "server/join/vouching.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"

namespace kv739::server {
namespace {

// With this pause, the voucher gets about 40 inquiries per second.
constexpr absl::Duration kPausePerServer = absl::Milliseconds(30);
// A slow voucher needs CPU for its own inquiries, so the pause grows by up to
// this factor.
constexpr int kMaxSlowdown = 10;
// After this many rounds, a wait is logged, and a silent spare is given up.
constexpr int kUsualRounds = 20;
constexpr int kRoundsPerOtherServer = 5;

}  // namespace

kv::Address VoucherOf(const kv::ClusterMap& own) {
  return std::ranges::min_element(
             own.nodes, {},
             [](const kv::NodeInfo& node) { return node.address.ToString(); })
      ->address;
}

bool MayVouch(absl::Span<const Asked> asked) {
  return absl::c_all_of(asked, [](const Asked& other) {
    return !other.reply.ok() ||
           (other.reply->is_new && other.reply->incarnation != 0);
  });
}

PeerIncarnations ConfirmedIncarnations(const kv::ClusterMap& own,
                                       absl::Span<const Asked> first,
                                       absl::Span<const Asked> second) {
  PeerIncarnations confirmed;
  for (size_t i = 0; i < first.size(); ++i) {
    // They differ if the directory was replaced between the rounds.
    if (first[i].reply.ok() && second[i].reply.ok() &&
        first[i].reply->incarnation == second[i].reply->incarnation) {
      confirmed[own.FindNode(first[i].server)->id] =
          first[i].reply->incarnation;
    }
  }
  return confirmed;
}

VoucherWait::VoucherWait(std::shared_ptr<const kv::ClusterMap> own,
                         const kv::Address& listen, uint64_t reserved,
                         size_t full_mesh_servers, raft::Random* random)
    : own_(std::move(own)),
      self_(own_->FindNode(listen)),
      reserved_(reserved),
      full_mesh_servers_(full_mesh_servers),
      random_(random),
      voucher_(VoucherOf(*own_)) {}

VoucherWait::Verdict VoucherWait::Decide(absl::Span<const Asked> asked,
                                         absl::Duration took) {
  const Asking asking = std::exchange(asking_, Asking::kVoucher);
  if (asking == Asking::kNeighbors) return BeginIfVouched(asked);
  if (asked.empty()) return retry_;  // the other server was this one
  const Asked& other = asked.front();
  if (IsRunning(other)) {
    if (other.server == voucher_) return BeginIfVouched(asked);
    return Vouches(other) ? AskNeighbors(other.server) : Verdict();
  }
  if (other.reply.ok() &&
      !DescribeDifference(*own_, *other.reply->map, "").empty()) {
    return {};
  }
  return asking == Asking::kVoucher ? AfterVoucher(other, took) : retry_;
}

// The voucher is new or silent. Asking all servers would not end the wait for a
// silent one, unless it is a spare or the cluster is already running.
VoucherWait::Verdict VoucherWait::AfterVoucher(const Asked& voucher,
                                               absl::Duration took) {
  const bool silent = !voucher.reply.ok();
  if (silent && ++failures_ >= kUsualRounds && IsSpare(*own_, voucher_)) {
    return {};
  }
  const int round = rounds_++;
  const absl::Duration pause = own_->nodes.size() * kPausePerServer;
  retry_ = {.kind = Verdict::Kind::kAsk, .servers = {voucher_}, .pause = pause};
  if (silent) {
    retry_.reason =
        WhyWaitFor({voucher_.ToString()}, voucher.reply.status().message());
  } else {
    retry_.pause += std::min(round * took, kMaxSlowdown * pause);
    retry_.reason = absl::StrCat("waiting for ", voucher_.ToString(),
                                 " to check that all servers are new; its log "
                                 "names those that are missing");
    retry_.is_usual = round < kUsualRounds;
    if (round % kRoundsPerOtherServer != 0) return retry_;
  }
  // A server with a new disk must not wait for a voucher that is down or stuck.
  // It looks for a running cluster at the next line, and later at random ones.
  asking_ = Asking::kOtherServer;
  const size_t line =
      round == 0 ? self_ - own_->nodes.data() + 1 : random_->Next();
  return {.kind = Verdict::Kind::kAsk,
          .servers = {own_->nodes[line % own_->nodes.size()].address}};
}

// The voucher has begun, but may be down now. A restored copy of a waiting
// server's directory has the vouched incarnation too, so the servers that may
// have met the original are asked in the voucher's place.
VoucherWait::Verdict VoucherWait::AskNeighbors(const kv::Address& running) {
  asking_ = Asking::kNeighbors;
  Verdict ask = {.kind = Verdict::Kind::kAsk, .servers = {running}};
  for (const kv::GroupInfo& group : own_->groups) {
    if (group.id != kv::kDirectoryGroup && !group.Concerns(self_->id)) continue;
    for (const raft::NodeId member : group.members) {
      const kv::Address& address = own_->FindNode(member)->address;
      if (!absl::c_linear_search(ask.servers, address)) {
        ask.servers.push_back(address);
      }
    }
  }
  return ask;
}

bool VoucherWait::Vouches(const Asked& other) const {
  return IsRunning(other) && other.reply->vouched.contains(self_->id);
}

VoucherWait::Verdict VoucherWait::BeginIfVouched(
    absl::Span<const Asked> asked) const {
  std::vector<Asked> running;
  absl::c_copy_if(asked, std::back_inserter(running), IsRunning);
  const auto vouching = absl::c_find_if(
      running, [this](const Asked& other) { return Vouches(other); });
  if (vouching == running.end()) return {};
  // Its directory may have been replaced, or the map may have dropped it.
  const auto start =
      DecideFirstStart(*own_, self_->address, running, MayLack::kAnybody,
                       reserved_, full_mesh_servers_);
  if (!start.ok() || start->kind != FirstStart::Kind::kBegin) return {};
  return {.kind = Verdict::Kind::kBegin,
          .reply = {.map = start->map, .vouched = vouching->reply->vouched}};
}

}  // namespace kv739::server

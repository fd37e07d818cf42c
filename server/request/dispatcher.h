// The only way into the server for keys. A front end parses a request, names
// its caller, and prints the result. The dispatcher checks the caller's
// permission and the namespace's rate limits, then hands the request to a local
// replica or to the embedded client. Only the dispatcher can fill a Batch, so
// no front end can skip the checks.
//
// Threads: any, except Start(); nothing waits. A Sender or a Batch is used by
// one thread at a time.
#ifndef KV739_SERVER_REQUEST_DISPATCHER_H_
#define KV739_SERVER_REQUEST_DISPATCHER_H_

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "kv/request/request.h"
#include "server/auth/access.h"
#include "server/base/operation.h"
#include "server/request/call_forwarder.h"
#include "server/request/request_counts.h"

namespace kv739::server {

// How a namespace pays for the requests of a sender.
enum class Billing : uint8_t {
  kLimited,
  // Never rejected: they continue a call that was admitted. Its first request
  // may always cause a debt, so the call could otherwise never end.
  kCounted,
  kNone,  // of another server, which has counted them, or of a backup
};

// The caller of requests. Dispatcher::Authenticate() fills in the second
// block.
struct Sender {
  FrontEnd front_end = FrontEnd::kNative;
  Requester requester;
  std::string route;  // if set, names the request in the audit log

  absl::Status known = absl::UnauthenticatedError("not authenticated");
  bool free = false;  // has no credentials, and needs none
  kv::SessionCaller in_sessions;

  bool forwarded = false;  // another server's front end has made the request
  bool is_server = false;  // this server, on nobody's behalf; also set `free`
  bool watches = false;    // set by watch_opener.h
  Billing billing = Billing::kLimited;
};

class Dispatcher {
 public:
  // Operations that one thread collects during a turn.
  class Batch {
   public:
    size_t size() const { return operations_.size(); }
    void Reserve(size_t count) { operations_.reserve(count); }
    void Truncate(size_t size) { operations_.resize(size); }

   private:
    friend class Dispatcher;
    std::vector<Operation> operations_;
    NamespaceAccounts::Hint hint_;
  };

  // Without a `forwarder`, which must outlive it, Execute() must not be called.
  explicit Dispatcher(
      std::shared_ptr<const Access> access, CallForwarder* forwarder = nullptr,
      std::shared_ptr<RequestCounts> counts = std::make_shared<RequestCounts>())
      : access_(std::move(access)),
        forwarder_(forwarder),
        counts_(std::move(counts)) {}

  // Before the first Submit().
  void Start(SubmitLocally submit);

  const Access& access() const { return *access_; }
  bool can_forward() const { return forwarder_ != nullptr; }
  // Front ends count each result that they send.
  const std::shared_ptr<RequestCounts>& counts() const { return counts_; }
  NamespaceAccounts& accounts() const { return counts_->accounts; }

  // Checks that the credentials are still valid. Once for each message.
  void Authenticate(Sender* sender) const;
  // The original caller of a request that `server` has forwarded. With
  // `requester_session`, the request's session belongs to that caller.
  Sender OriginalSender(const Sender& server, absl::string_view requester,
                        bool requester_session) const;
  // The one permission check: the rejection, which also goes to the audit log,
  // or none. Front ends call it only to reject a batch before any part runs.
  std::optional<kv::Result> Authorize(const Sender& sender,
                                      const kv::Request& request) const;

  // For a replica of this server, which rejects it unless it leads the group.
  // Returns the rejection if the caller lacks the permission, or if the
  // namespace is over a limit at `operation.start_nanos`.
  std::optional<kv::Result> Add(const Sender& sender, Operation&& operation,
                                Batch* batch) const;
  // Each operation is answered once, through its sink. Empties `batch`.
  void Submit(Batch* batch) const;

  // For any server. A write without a session takes effect once, however often
  // it has to be sent. `caller` is answered once, now or later.
  void Execute(const Sender& sender, Operation operation,
               std::shared_ptr<ForwardedCaller> caller,
               absl::Duration time_left = absl::InfiniteDuration()) const;
  // See CallForwarder::Hold().
  void Hold(bool hold) const { forwarder_->Hold(hold); }
  void NoteLeadership(raft::GroupId group) const {
    forwarder_->NoteLeadership(group);
  }
  std::shared_ptr<kv::PagePool> watch_pages() const {
    return forwarder_->watch_pages();
  }

 private:
  std::optional<kv::Result> Bill(const Sender& sender, Operation* operation,
                                 uint64_t now_nanos,
                                 NamespaceAccounts::Hint* hint) const;

  const std::shared_ptr<const Access> access_;
  CallForwarder* const forwarder_;
  const std::shared_ptr<RequestCounts> counts_;
  SubmitLocally submit_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REQUEST_DISPATCHER_H_

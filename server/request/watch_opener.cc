#include "server/request/watch_opener.h"

#include <atomic>
#include <string>
#include <utility>

#include "server/request/embedded_client.h"

namespace kv739::server {
namespace {

struct WatchOwner {
  const Dispatcher* dispatcher;
  Sender sender;
  // A rate limit can reject only the first page of the listing.
  mutable std::atomic<bool> has_begun_listing = false;

  Sender SenderOf(const kv::Request& request) const {
    Sender current = sender;
    dispatcher->Authenticate(&current);
    if (request.IsScan() && has_begun_listing.exchange(true) &&
        current.billing == Billing::kLimited) {
      current.billing = Billing::kCounted;
    }
    return current;
  }
};

class WatchCaller final : public ForwardedCaller {
 public:
  WatchCaller(const std::shared_ptr<const WatchOwner>& owner,
              absl::AnyInvocable<void(kv::Result)> done)
      : owner_(owner), done_(std::move(done)) {}

  void Deliver(kv::Result result) override {
    const std::shared_ptr<const WatchOwner> owner = owner_.lock();
    if (owner == nullptr) return;
    if (result.subcode == kv::Subcode::kOverLimit) {
      owner->has_begun_listing = false;
    }
    // The credentials may have been withdrawn while the request waited.
    const absl::Status known =
        owner->dispatcher->access().CheckKnown(owner->sender.requester.caller);
    if (result.ok() && !known.ok()) {
      result = kv::Failure(absl::IsUnauthenticated(known)
                               ? kv::Code::kUnauthenticated
                               : kv::Code::kDenied,
                           std::string(known.message()));
    }
    std::exchange(done_, nullptr)(std::move(result));
  }
  void Flush() override {}
  bool IsAwaited() const override { return !owner_.expired(); }
  bool IsQuick() const override { return false; }

 private:
  const std::weak_ptr<const WatchOwner> owner_;
  absl::AnyInvocable<void(kv::Result)> done_;
};

}  // namespace

kv::Watch::Execute WatchExecutor(const Dispatcher* dispatcher, Sender sender) {
  sender.watches = true;
  return [owner = std::make_shared<const WatchOwner>(dispatcher,
                                                     std::move(sender))](
             kv::Request request, absl::AnyInvocable<void(kv::Result)> done) {
    const absl::Duration timeout =
        kDefaultPatience + absl::Milliseconds(request.wait_ms);
    const Sender current = owner->SenderOf(request);
    owner->dispatcher->Execute(
        current, Operation{std::move(request)},
        std::make_shared<WatchCaller>(owner, std::move(done)), timeout);
  };
}

absl::StatusOr<std::shared_ptr<kv::Watch>> OpenWatch(
    const Dispatcher* dispatcher, Sender sender, kv::WatchOptions options) {
  options.pages = dispatcher->watch_pages();
  return kv::Watch::Open(std::move(options),
                         WatchExecutor(dispatcher, std::move(sender)));
}

}  // namespace kv739::server

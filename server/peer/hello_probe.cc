#include "server/peer/hello_probe.h"

#include <sys/epoll.h>

#include <cerrno>
#include <cstring>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/net/dialer.h"
#include "kv/net/frame.h"
#include "kv/net/stream.h"
#include "kv739/v1/kv.pb.h"

namespace kv739::server {
namespace {

// The kernel accepts a connection at once, but a busy server greets late.
constexpr absl::Duration kProbeConnectTimeout = absl::Seconds(2);
constexpr absl::Duration kProbeHelloTimeout = absl::Seconds(8);

class HelloProbe : public Poller::Watcher,
                   public std::enable_shared_from_this<HelloProbe> {
 public:
  HelloProbe(Poller* poller, ProbeTarget target, Transport::ProbeDone done)
      : poller_(poller), target_(std::move(target)), done_(std::move(done)) {}

  // Ends the attempt at one address, and tries the next after a failure.
  void Continue(absl::Status outcome) {
    const std::shared_ptr<HelloProbe> self = shared_from_this();
    poller_->Cancel(&timer_);
    if (stream_) poller_->Unwatch(watch_, stream_.fd());
    if (dialer_.pending()) poller_->Unwatch(watch_, dialer_.fd());
    stream_ = Stream();
    dialer_ = Dialer();
    if (outcome.ok() || left_.empty()) return done_(std::move(outcome));
    dialer_ = Dialer(target_.name, std::exchange(left_, {}));
    if (!dialer_.pending()) return done_(DialFailure());
    step_ = Step::kConnecting;
    parser_ = FrameParser(kMaxFirstPayload);
    watch_ = poller_->Watch(dialer_.fd(), EPOLLIN | EPOLLOUT, self);
    Limit(kProbeConnectTimeout, "no connection");
  }

  void OnReady(uint32_t /*events*/) override {
    const std::shared_ptr<HelloProbe> self = shared_from_this();
    if (const std::optional<absl::Status> outcome = Advance())
      Continue(*outcome);
  }

 private:
  enum class Step : uint8_t { kConnecting, kSecuring, kReading };

  void Limit(absl::Duration timeout, const char* what) {
    poller_->Cancel(&timer_);
    timer_ = poller_->After(timeout, [this, timeout, what] {
      timer_ = {};
      Continue(absl::DeadlineExceededError(
          absl::StrCat(what, " within ", absl::FormatDuration(timeout))));
    });
  }

  absl::Status DialFailure() const {
    return absl::UnavailableError(std::strerror(dialer_.error()));
  }

  // A new socket has room for these few bytes.
  bool Say(absl::string_view bytes) {
    const iovec part = {const_cast<char*>(bytes.data()), bytes.size()};
    return stream_.Write({&part, 1}) == static_cast<ssize_t>(bytes.size());
  }

  // None while the attempt continues.
  std::optional<absl::Status> Advance() {
    if (step_ == Step::kConnecting) {
      if (!dialer_.Poll()) return std::nullopt;
      poller_->Unwatch(watch_, dialer_.fd());
      stream_ = Stream(dialer_.Finish());
      left_ = dialer_.others();
      if (!stream_) return DialFailure();
      watch_ = poller_->Watch(stream_.fd(), EPOLLIN, shared_from_this());
      Limit(kProbeHelloTimeout, "no hello");
      step_ = Step::kSecuring;
      if (target_.tls != nullptr) {
        if (!Say(kTlsMagic))
          return absl::UnavailableError(std::strerror(errno));
        stream_.BeginTls(*target_.tls, /*as_server=*/false);
      }
    }
    if (step_ == Step::kReading) return ReadHello();
    using Handshake = Stream::Handshake;
    const Handshake shake =
        stream_.has_tls() ? stream_.Shake() : Handshake::kDone;
    if (shake == Handshake::kFailed) return stream_.status();
    poller_->Change(watch_, stream_.fd(),
                    shake == Handshake::kWrites ? EPOLLOUT : EPOLLIN);
    if (shake != Handshake::kDone) return std::nullopt;
    step_ = Step::kReading;
    // Some paths drop only full packets. Only the first group counts.
    v1::ClientHello hello;
    hello.mutable_groups()->Resize(kMaxFirstPayload / 2, 0);
    if (Say(absl::StrCat(
            kClientMagic,
            EncodeFrame({FrameType::kHello, 0, hello.SerializeAsString()})))) {
      return std::nullopt;
    }
    return absl::UnavailableError(std::strerror(errno));
  }

  std::optional<absl::Status> ReadHello() {
    const ssize_t n = stream_.Read(parser_.Room());
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) return std::nullopt;
    if (n <= 0) return absl::UnavailableError("the connection was closed");
    parser_.Filled(static_cast<size_t>(n));
    const absl::StatusOr<std::optional<Frame>> frame = parser_.Next();
    if (!frame.ok()) return frame.status();
    if (!frame->has_value()) return std::nullopt;
    v1::ServerHello hello;
    if ((*frame)->type != FrameType::kHello ||
        !hello.ParseFromString(std::string((*frame)->payload))) {
      return absl::UnavailableError("the connection was rejected");
    }
    if (hello.cluster_id() != target_.cluster_id ||
        hello.node() != target_.node.value() ||
        (target_.process != 0 && hello.process() != target_.process)) {
      return absl::FailedPreconditionError("another process answers there");
    }
    return absl::OkStatus();
  }

  Poller* const poller_;
  const ProbeTarget target_;
  Transport::ProbeDone done_;
  std::vector<SocketAddress> left_ = target_.addresses;  // to try
  Dialer dialer_;
  Step step_ = Step::kConnecting;
  Stream stream_;
  FrameParser parser_{kMaxFirstPayload};
  Poller::WatchId watch_ = 0;
  Poller::TimerId timer_;
};

}  // namespace

void ProbeHello(Poller* poller, ProbeTarget target, Transport::ProbeDone done) {
  std::make_shared<HelloProbe>(poller, std::move(target), std::move(done))
      ->Continue(absl::UnavailableError("its name has no address"));
}

}  // namespace kv739::server

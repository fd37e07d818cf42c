#include <grpcpp/grpcpp.h>

#include <cstdint>

#include "etcd.grpc.pb.h"
#include "tests/benchmark/wide_driver/store.h"

namespace kv739::wide {
namespace {

namespace etcd = etcdserverpb;

constexpr int kCompareModRevision = 2;

class EtcdStore final : public Store {
 public:
  explicit EtcdStore(const std::shared_ptr<grpc::Channel>& channel)
      : kv_(etcd::KV::NewStub(channel)),
        watches_(etcd::Watch::NewStub(channel)) {}

  size_t Get(const std::string& key) override {
    const etcd::RangeResponse got = Call(&Stub::Range, RangeOf(key, ""));
    return got.kvs().empty() ? 0 : got.kvs(0).value().size();
  }
  void Put(const std::string& key, const std::string& value) override {
    etcd::PutRequest put;
    put.set_key(key);
    put.set_value(value);
    Call(&Stub::Put, put);
  }
  void PutMany(const Words& keys, const std::string& value) override {
    Call(&Stub::Txn, Puts(keys, value));
  }

  void Update(const Words& keys, const std::string& value) override {
    etcd::TxnRequest gets;
    for (const std::string& key : keys) {
      gets.add_success()->mutable_request_range()->set_key(key);
    }
    for (bool done = false; !done;) {
      const etcd::TxnResponse read = Call(&Stub::Txn, gets);
      etcd::TxnRequest commit = Puts(keys, value);
      for (int n = 0; n < read.responses_size(); ++n) {
        const auto& found = read.responses(n).response_range().kvs();
        etcd::Compare* const compare = commit.add_compare();
        compare->set_target(kCompareModRevision);
        compare->set_key(keys[n]);
        compare->set_mod_revision(found.empty() ? 0 : found[0].mod_revision());
      }
      done = Call(&Stub::Txn, commit).succeeded();
    }
  }

  size_t Range(const std::string& from, const std::string& to,
               size_t limit) override {
    etcd::RangeRequest range = RangeOf(from, to);
    range.set_limit(static_cast<int64_t>(limit));
    return Call(&Stub::Range, range).kvs_size();
  }
  size_t Count(const std::string& from, const std::string& to) override {
    etcd::RangeRequest range = RangeOf(from, to);
    range.set_count_only(true);
    return Call(&Stub::Range, range).count();
  }
  size_t Scan(const std::string& prefix) override {
    return Range(prefix, prefix + "\xff", 0);
  }

  void Watch(const std::string& prefix) override {
    stream_ = watches_->Watch(&watching_);
    etcd::WatchRequest request;
    request.mutable_create_request()->set_key(prefix);
    request.mutable_create_request()->set_range_end(prefix + "\xff");
    stream_->Write(request);
    ReadEvents();
  }
  void AwaitEvent() override {
    while (events_ == 0) events_ = ReadEvents();
    --events_;
  }

 private:
  using Stub = etcd::KV::Stub;

  static etcd::RangeRequest RangeOf(const std::string& from,
                                    const std::string& to) {
    etcd::RangeRequest range;
    range.set_key(from);
    range.set_range_end(to);
    return range;
  }

  static etcd::TxnRequest Puts(const Words& keys, const std::string& value) {
    etcd::TxnRequest puts;
    for (const std::string& key : keys) {
      etcd::PutRequest* const put = puts.add_success()->mutable_request_put();
      put->set_key(key);
      put->set_value(value);
    }
    return puts;
  }

  template <typename Request, typename Response>
  Response Call(grpc::Status (Stub::*method)(grpc::ClientContext*,
                                             const Request&, Response*),
                const Request& request) {
    grpc::ClientContext context;
    Response response;
    const grpc::Status status = (*kv_.*method)(&context, request, &response);
    if (!status.ok()) Fail(status.error_message());
    return response;
  }

  int ReadEvents() {
    etcd::WatchResponse response;
    if (!stream_->Read(&response)) Fail("the watch has ended");
    return response.events_size();
  }

  const std::unique_ptr<Stub> kv_;
  const std::unique_ptr<etcd::Watch::Stub> watches_;
  grpc::ClientContext watching_;
  std::unique_ptr<
      grpc::ClientReaderWriter<etcd::WatchRequest, etcd::WatchResponse>>
      stream_;
  int events_ = 0;  // that were read, and not yet awaited
};

}  // namespace

std::unique_ptr<Store> NewEtcdStore(const std::string& address) {
  static const std::shared_ptr<grpc::Channel> kChannel = [&address] {
    grpc::ChannelArguments arguments;
    arguments.SetMaxReceiveMessageSize(-1);
    arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    return grpc::CreateCustomChannel(
        address, grpc::InsecureChannelCredentials(), arguments);
  }();
  return std::make_unique<EtcdStore>(kChannel);
}

}  // namespace kv739::wide

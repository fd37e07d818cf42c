// /v1/status, /v1/top, /v1/events, /v1/backups, /v1/namespaces and /v1/map: the
// cluster as a whole, in the JSON that the command prints.
//
// All but the map ask other servers and block, each on a thread of its own.
// All who ask while an answer is being made get that one.
#ifndef KV739_SERVER_FRONTEND_HTTP_ADMIN_CLUSTER_STATE_H_
#define KV739_SERVER_FRONTEND_HTTP_ADMIN_CLUSTER_STATE_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "client/admin/cluster_client.h"
#include "client/admin/report/status_model.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/find_security.h"
#include "server/base/background.h"
#include "server/base/notification.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

// {"cluster_id", "epoch", "servers", "groups", "slots"}; slots as [first, last,
// group].
Json MapJson(const kv::ClusterMap& map);

// A question that takes long, with one answer for all who ask meanwhile.
class SharedQuestion {
 public:
  // `ask` runs on the question's thread, which the first one starts.
  explicit SharedQuestion(std::function<http::Response()> ask)
      : ask_(std::move(ask)) {}
  SharedQuestion(const SharedQuestion&) = delete;
  SharedQuestion& operator=(const SharedQuestion&) = delete;

  void Ask(http::Reply reply);
  // Waits for the answer that is being made; later questions get none.
  void Stop();

 private:
  void Answer();

  const std::function<http::Response()> ask_;
  std::mutex mutex_;  // guards what follows
  std::vector<http::Reply> waiting_;
  std::unique_ptr<server::BackgroundThread> thread_;
  bool stopped_ = false;
};

class ClusterState {
 public:
  using Map = std::shared_ptr<const kv::ClusterMap>;
  enum class Report : uint8_t {
    kStatus,
    kTop,
    kEvents,
    kSlow,  // with all keys
    kBackups,
    kNamespaces,  // with all prefixes
  };

  ClusterState(std::function<Map()> map, const kv::ClientSecurity& security);
  ~ClusterState() { Stop(); }

  void Get(Report report, http::Reply reply) {
    questions_.at(report).Ask(std::move(reply));
  }
  // For the servers of the newest map; null when stopped. In a large cluster,
  // its connections close soon after the last call of this.
  std::shared_ptr<admin::ClusterClient> Client();
  // Ends what is being asked.
  void Stop();

 private:
  http::Response AskStatus(admin::ClusterClient* client);
  void DropClientWhenUnused();

  const std::function<Map()> map_;
  const std::shared_ptr<GrpcSecurity> security_;
  std::mutex mutex_;  // guards what follows
  bool stopped_ = false;
  uint64_t epoch_ = 0;
  std::shared_ptr<admin::ClusterClient> client_;
  bool is_used_ = false;  // since `dropper_` last looked
  bool drops_client_ = false;
  std::unique_ptr<server::BackgroundThread> dropper_;
  server::Notification stopping_;

  // Of the thread of kStatus: an earlier look tells a member that stands still
  // from one that lags.
  struct Look {
    absl::Time at;
    admin::ClusterView view;
  };
  std::optional<Look> earlier_;

  std::map<Report, SharedQuestion> questions_;
};

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_ADMIN_CLUSTER_STATE_H_

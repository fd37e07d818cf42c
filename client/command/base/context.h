// What a verb works with: streams, options, and connections that are opened
// when they are first needed and kept for the next verb of the shell.
#ifndef KV739_CLIENT_COMMAND_CONTEXT_H_
#define KV739_CLIENT_COMMAND_CONTEXT_H_

#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "client/command/base/admin_names.h"
#include "client/command/base/exit_code.h"
#include "client/command/base/io.h"
#include "client/command/base/options.h"
#include "client/lib739kv.h"

namespace kv739::command {

class Context {
 public:
  Context(Options chosen, Io streams);
  ~Context();
  Context(const Context&) = delete;
  Context& operator=(const Context&) = delete;

  Options options;
  const Io io;
  bool in_shell = false;  // "-" is a value there, not standard input
  // The verb has changed the cluster or its data, whatever becomes of its
  // output.
  bool changed = false;

  bool UseColor() const;
  // The option --timeout, else `otherwise`.
  absl::Duration Timeout(absl::Duration otherwise) const;
  // For one server's status: kPerServer, or --timeout if that is shorter.
  absl::Duration QuickTimeout() const {
    return std::min(kPerServer, Timeout(kPerServer));
  }

  // The errors of both are about the cluster file. Owned by the context.
  absl::StatusOr<kv739_client*> Data();
  absl::StatusOr<ClusterClient*> Cluster();

  // After Data() or Cluster(): the namespace that keys are in, or "".
  const std::string& key_namespace() const { return scope_.key_namespace; }
  // Data() continues this exported session.
  void ContinueSession(std::string token) { session_ = std::move(token); }
  // Data() returns `data` from now on. The caller owns the old one.
  kv739_client* ReplaceData(kv739_client* data) {
    return std::exchange(data_, data);
  }
  // Null unless Data() has succeeded.
  kv739_client* opened_data() const { return data_; }

  // The CA file that this client would use, or "".
  std::string CaFile() {
    return FindConfigOnce().ok() ? security_.files.ca : "";
  }
  // After Cluster(): this client's credentials. tls() is null without TLS.
  const TlsContext* tls() const { return tls_.get(); }
  const std::string& token() const { return security_.token; }
  // After Cluster(): a warning if this client's certificate, or a CA above it,
  // expires soon. Otherwise "".
  std::string ExpiryWarning() const;
  // Connects with lib739kv, and returns why TLS or the credentials were
  // rejected, or "". May take a second.
  std::string ConnectionRejection();
  // If none of `servers` has answered because they do not let this client in:
  // why, in the words of lib739kv. Otherwise "". May take a second.
  std::string Rejection(const std::vector<ServerAnswer>& servers);
  // Fails with that reason and kNo, or else with `what` and kUnreachable.
  int FailUnanswered(const ClusterAnswers& answers, const std::string& what);

  // "kv739: what" on err; returns `code`.
  int Fail(ExitCode code, const std::string& what) const;
  int FailUsage(const absl::Status& status) const {
    return Fail(kUsage, std::string(status.message()));
  }
  // Prints `json` with --json, otherwise `text`.
  void Show(const std::string& text, const nlohmann::ordered_json& json) const;
  // The same for a result that is no data: `line` goes to err.
  void Confirm(const std::string& line,
               const nlohmann::ordered_json& json) const;
  // Writes users' data to out. A terminal gets control characters escaped,
  // except for tabs and line ends.
  void Write(absl::string_view data) const;
  // One line of JSON on out.
  void Print(const nlohmann::ordered_json& json) const;
  // Ends a verb that came to `exit`: writes out what it printed, and returns
  // what it comes to with that. Afterwards the context is ready for the next.
  int Finish(int exit);

 private:
  std::string config_;  // found once
  kv::ClientSecurity security_;
  kv::ClientScope scope_;
  std::string session_;
  absl::Status FindConfigOnce();
  std::string ConnectionString() const;
  std::shared_ptr<TlsContext> tls_;  // of cluster_; null without TLS
  kv739_client* data_ = nullptr;
  std::unique_ptr<ClusterClient> cluster_;
};

// Of a lib739kv error code.
ExitCode ExitOf(int code);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_CONTEXT_H_

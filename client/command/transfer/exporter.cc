// export: scans the cluster, or one server, page by page into standard output.
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "client/command/base/interrupt.h"
#include "client/command/base/progress.h"
#include "client/command/base/walk.h"
#include "client/command/transfer/encoder.h"
#include "client/command/transfer/transfer.h"
#include "kv/base/types.h"
#include "kv/request/redis_key_names.h"
#include "kv/request/view.h"
#include "kv/text/text.h"
#include "kv739/v1/kv.pb.h"
#include "proto/item_codec.h"

namespace kv739::command {
namespace {

class Exporter {
 public:
  Exporter(Context* context, const ExportArguments& arguments,
           Interrupt* interrupt)
      : context_(*context),
        arguments_(arguments),
        interrupt_(*interrupt),
        encoder_{arguments.format == "csv" ? transfer::Format::kCsv
                                           : transfer::Format::kJsonLines,
                 arguments.base64},
        progress_(*context, !context->io.out_terminal),
        page_(encoder_.Header()) {}

  int Run();

 private:
  struct Failure {
    ExitCode exit = kUsage;
    std::string message;
  };

  bool in_view() const {
    return !arguments_.stale && arguments_.view.consistent.value_or(true);
  }
  void FindPrefixes();
  // Asks for the map at the first key whose line depends on it.
  void Notice(absl::string_view key);
  void ScanCluster();
  void ScanServer(Context& connection, ClusterClient* client,
                  const std::string& address);
  void ConnectAndScanServer();
  // These return false if the export cannot continue.
  bool FindDateOfView(kv739_client* view, int timeout_ms);
  bool Add(absl::string_view key, const kv::ItemView& item);
  bool WritePage(uint32_t next_slot);
  bool AddCollection(kv739_client* client, int timeout_ms,
                     const kv::ScanPage::Entry& entry, uint32_t next_slot);
  void NoteMissing(uint32_t slot, const std::string& why);
  std::string MissingSlots() const;
  void Summarize() const;

  Context& context_;
  const ExportArguments& arguments_;
  Interrupt& interrupt_;
  transfer::Encoder encoder_;
  ProgressLine progress_;
  std::string page_;  // encoded, and not written yet
  uint64_t keys_ = 0;
  bool has_asked_ = false;  // for the prefixes
  std::optional<Failure> failure_;
  // Slots that the one server does not serve: first and last of each range.
  std::vector<std::pair<uint32_t, uint32_t>> missing_;
  uint32_t missing_count_ = 0;
  std::string why_missing_;
  uint64_t collections_left_out_ = 0;  // a stale read cannot walk a tree
};

int Exporter::Run() {
  encoder_.unix_ms = absl::ToUnixMillis(absl::Now());
  if (arguments_.stale) {
    ConnectAndScanServer();
  } else {
    ScanCluster();
  }
  progress_.Clear();
  if (!context_.io.out.good()) return kUnwritten;  // Context::Finish() says why
  if (interrupt_.signal() != 0) return kSignaled + interrupt_.signal();
  if (failure_) {
    return context_.Fail(
        failure_->exit,
        absl::StrCat(failure_->message,
                     keys_ > 0 ? "; the export is incomplete" : ""));
  }
  Summarize();
  return missing_.empty() && collections_left_out_ == 0 ? kOk : kDegraded;
}

bool Exporter::Add(absl::string_view key, const kv::ItemView& item) {
  Notice(key);
  const absl::Status status = encoder_.Append(key, item, &page_);
  if (!status.ok()) {
    failure_ = {kUsage, std::string(status.message())};
    return false;
  }
  ++keys_;
  return true;
}

bool Exporter::WritePage(uint32_t next_slot) {
  context_.Write(page_);
  page_.clear();
  if (progress_.Due()) {
    progress_.Show(absl::StrFormat("exporting: %d keys, %d %%", keys_,
                                   next_slot * 100 / kv::kSlotCount));
  }
  return context_.io.out.good() && !interrupt_.Arrived();
}

// The times to live of a view are those of its instant.
bool Exporter::FindDateOfView(kv739_client* view, int timeout_ms) {
  kv::Request question = kv::ViewRequest({});
  question.options.Set(kv::Option::kView, arguments_.view.token);
  question.wait_ms = 0;
  kv::Result age;
  if (const int code =
          client::Execute(view, std::move(question), timeout_ms, &age)) {
    failure_ = {ExitOf(code), kv739_last_error()};
    return false;
  }
  encoder_.unix_ms = absl::ToUnixMillis(absl::Now()) - age.version;
  return true;
}

bool Exporter::AddCollection(kv739_client* client, int timeout_ms,
                             const kv::ScanPage::Entry& entry,
                             uint32_t next_slot) {
  Notice(entry.key);
  transfer::Encoder::Position position;
  while (position.more) {
    std::string line;
    absl::StatusOr<transfer::Encoder::Position> next;
    kv::CollectionRun run(entry.key, {}, [&](kv::Collection& all) {
      line.clear();
      next = encoder_.AppendElements(entry.key, entry.ttl_ms, all, position,
                                     &line);
    });
    // The scan has read the root, which is all of a small collection.
    absl::Status status =
        position.written == 0 ? run.StartAt(entry) : absl::OkStatus();
    int code = KV739_OK;
    if (status.ok()) status = CompleteRun(client, timeout_ms, &run, &code);
    if (code < 0) {
      failure_ = {ExitOf(code), kv739_last_error()};
      return false;
    }
    if (run.root().version == 0 && position.written == 0) return true;
    if (run.root().version == 0 || run.root().type != entry.type) {
      failure_ = {kNo, absl::StrCat("key ", transfer::Excerpt(entry.key),
                                    " was deleted or replaced while it was "
                                    "read; export without --loose")};
      return false;
    }
    status.Update(next.status());
    if (!status.ok()) {
      failure_ = {absl::IsInvalidArgument(status) ? kUsage : kUnreachable,
                  std::string(status.message())};
      return false;
    }
    if (position.written == 0) ++keys_;
    position = *std::move(next);
    page_ += line;
    if (position.more && !WritePage(next_slot)) return false;
  }
  return true;
}

void Exporter::Notice(absl::string_view key) {
  if (kv739::redis::IsReserved(kv::RedisPrefix::kShort, key)) FindPrefixes();
}

void Exporter::FindPrefixes() {
  if (std::exchange(has_asked_, true)) return;
  const absl::StatusOr<ClusterClient*> servers = context_.Cluster();
  if (!servers.ok()) return;
  const ClusterAnswers answers = (*servers)->Ask(kPerServer);
  if (!answers.map) return;  // the scan reports why
  if (answers.map->long_redis_prefix())
    encoder_.redis_prefix = kv::RedisPrefix::kLong;
  for (const v1::Namespace& space : answers.map->namespaces()) {
    if (space.name() == context_.key_namespace()) {
      encoder_.prefix_bytes = space.prefix().size();
    }
  }
}

void Exporter::ScanCluster() {
  const absl::StatusOr<kv739_client*> client = context_.Data();
  if (!client.ok()) {
    failure_ = {kUsage, std::string(client.status().message())};
    return;
  }
  if (!context_.key_namespace().empty()) FindPrefixes();
  const auto timeout_ms = static_cast<int>(
      absl::ToInt64Milliseconds(context_.Timeout(kTransferTimeout)));
  if (arguments_.view.token != 0 && !FindDateOfView(*client, timeout_ms))
    return;
  kv::KeyWalk walk(kv::KeyWalk::Kind::kList,
                   kv::ScanPageRequest({.prefix = arguments_.prefix}));
  client::ScanAhead ahead;
  while (!walk.done()) {
    kv::ScanPage page;
    if (const int code =
            AdvanceWalk(*client, timeout_ms, &walk, &page, &ahead)) {
      failure_ = {ExitOf(code), kv739_last_error()};
      return;
    }
    if (!in_view()) encoder_.unix_ms = absl::ToUnixMillis(absl::Now());
    for (const kv::ScanPage::Entry& entry : page.entries) {
      if (kv::IsCollection(entry.type)
              ? !AddCollection(*client, timeout_ms, entry, page.next_slot)
              : !Add(entry.key, entry.View())) {
        return;
      }
    }
    if (!WritePage(page.next_slot)) return;
  }
}

void Exporter::ConnectAndScanServer() {
  const auto address = kv::Address::Parse(arguments_.server);
  if (!address.ok()) {
    failure_ = {kUsage, absl::StrCat("--server: ", address.status().message())};
    return;
  }
  // No cluster file is needed, but a connection string may carry TLS settings.
  Options options = context_.options;
  if (!kv::FindCluster(options.config, context_.io.env).ok()) {
    options.config = address->ToString();
  }
  Context connection(options, context_.io);
  const absl::StatusOr<ClusterClient*> client = connection.Cluster();
  if (!client.ok()) {
    failure_ = {kUsage, std::string(client.status().message())};
    return;
  }
  if (!connection.key_namespace().empty()) {
    failure_ = {
        kUsage,
        "--server reads full keys; use --prefix instead of a namespace"};
    return;
  }
  ScanServer(connection, *client, address->ToString());
}

void Exporter::ScanServer(Context& connection, ClusterClient* client,
                          const std::string& address) {
  v1::ScanRequest request;
  request.set_prefix(arguments_.prefix);
  request.set_consistency(v1::STALE);
  request.set_long_keys(true);
  while (request.slot() < kv::kSlotCount) {
    v1::ScanResponse page;
    std::vector<admin::Rpc> scan = {{address, &request, &page}};
    client->CallAll(&scan, {context_.Timeout(kTransferTimeout)});
    const absl::Status& status = scan.front().status;
    const v1::Error error = scan.front().error.value_or(v1::Error());
    if (error.code() == v1::WRONG_GROUP || error.code() == v1::UNAVAILABLE) {
      // Another group has the slot, or this replica has no usable state.
      NoteMissing(request.slot(), error.message());
      page.set_more(true);
      page.set_next_slot(request.slot() + 1);
    } else if (!status.ok()) {
      if (const std::string rejection =
              connection.Rejection({{address, status, {}}});
          !rejection.empty()) {
        failure_ = {kNo, rejection};
        return;
      }
      failure_ = {absl::IsInvalidArgument(status) ? kUsage : kUnreachable,
                  absl::StrCat(address, ": ", status.message())};
      return;
    }
    encoder_.unix_ms = absl::ToUnixMillis(absl::Now());
    for (v1::ScanResponse::Entry& entry : *page.mutable_entries()) {
      if (!entry.collection().empty()) {
        ++collections_left_out_;
      } else if (!Add(entry.key(), DecodeItem(&entry).View())) {
        return;
      }
    }
    if (!WritePage(page.next_slot()) || !page.more()) return;
    request.set_slot(page.next_slot());
    request.set_from(page.next_from());
  }
}

void Exporter::NoteMissing(uint32_t slot, const std::string& why) {
  if (missing_count_++ == 0) why_missing_ = why;
  if (!missing_.empty() && missing_.back().second + 1 == slot) {
    missing_.back().second = slot;
  } else {
    missing_.emplace_back(slot, slot);
  }
}

std::string Exporter::MissingSlots() const {
  return absl::StrJoin(missing_, ",", [](std::string* out, const auto& range) {
    absl::StrAppend(out, range.first);
    if (range.second != range.first) absl::StrAppend(out, "-", range.second);
  });
}

// On standard error, also as JSON: standard output holds the data.
void Exporter::Summarize() const {
  std::ostream& err = context_.io.err;
  if (context_.options.json) {
    nlohmann::ordered_json json = {{"exported", keys_},
                                   {"stale", arguments_.stale},
                                   {"missing_slots", MissingSlots()}};
    if (collections_left_out_ > 0) {
      json["collections_omitted"] = collections_left_out_;
    }
    err << json << std::endl;
    return;
  }
  err << "exported " << Count(keys_, "key")
      << (arguments_.stale
              ? " from one server; the latest writes may be missing"
          : in_view() ? " as of one instant"
                      : "")
      << std::endl;
  if (collections_left_out_ > 0) {
    context_.Fail(
        kDegraded,
        absl::StrCat("the export lacks ",
                     Count(collections_left_out_, "collection"),
                     ", which one server cannot export; recover the group, or "
                     "export from a backup"));
  }
  if (missing_.empty()) return;
  context_.Fail(kDegraded,
                absl::StrCat("the export lacks ", missing_count_, " of ",
                             kv::kSlotCount, " slots (", Escape(why_missing_),
                             "); export them from another server. --json "
                             "lists them"));
}

}  // namespace

void EndFailedExport(const Context& context) {
  if (context.io.out_terminal) return;
  context.io.out << transfer::kFailedExportLine << std::endl;
}

int Export(Context& context, const ExportArguments& arguments) {
  std::optional<Interrupt> interrupt;
  const int exit =
      RunInView(context, arguments.view, !arguments.stale, [&](Context& in) {
        return Exporter(&in, arguments, &interrupt.emplace()).Run();
      });
  if (exit != kOk) EndFailedExport(context);
  return interrupt && interrupt->signal() != 0 ? interrupt->Abort() : exit;
}

}  // namespace kv739::command

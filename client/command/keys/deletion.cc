#include "client/command/keys/deletion.h"

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "client/command/base/handles.h"
#include "client/command/base/interrupt.h"
#include "client/command/base/progress.h"
#include "client/command/transfer/transfer.h"

namespace kv739::command {
namespace {

class PrefixDeleter {
 public:
  PrefixDeleter(Context* context, const DeletePrefixArguments& arguments)
      : context_(*context),
        arguments_(arguments),
        timeout_ms_(static_cast<int>(
            absl::ToInt64Milliseconds(context->Timeout(kTransferTimeout)))),
        progress_(*context, /*wanted=*/true) {}

  int Run();

 private:
  using PageHandler = std::function<int(const kv739_scan_result*)>;

  // These return an exit code, and have reported any failure.
  int ForEachPage(int flags, const PageHandler& handle);
  int CountKeys();
  int DeleteKeys();
  int DeletePage(const kv739_scan_result* page);
  int Stop(int code);

  bool Confirmed() const;
  std::string Scope() const;  // for messages
  // Returns a code of lib739kv, and advances `cursor` or `from`.
  int ReadPage(int flags, kv739_scan_cursor* cursor, std::string* from,
               kv739_scan_result** page);

  Context& context_;
  const DeletePrefixArguments& arguments_;
  const int timeout_ms_;
  ProgressLine progress_;
  kv739_client* client_ = nullptr;
  uint64_t found_ = 0;
  uint64_t deleted_ = 0;
  uint64_t unknown_ = 0;
};

int PrefixDeleter::Run() {
  if (arguments_.yes && !arguments_.dry_run) return DeleteKeys();
  if (const int exit = CountKeys(); exit != kOk) return exit;
  const std::string keys = Count(found_, "key") + Scope();
  if (arguments_.dry_run) {
    context_.Confirm("dry run: would delete " + keys,
                     {{"dry_run", true}, {"found", found_}});
    return kOk;
  }
  if (!context_.io.in_terminal) {
    return context_.Fail(
        kUsage, absl::StrCat("nothing was deleted: standard input is not a "
                             "terminal; add --yes to delete ",
                             keys));
  }
  if (found_ == 0) {
    context_.Confirm("deleted " + keys,
                     {{"complete", true}, {"deleted", 0}, {"unknown", 0}});
    return kOk;
  }
  return Confirmed() ? DeleteKeys() : context_.Fail(kNo, "nothing was deleted");
}

std::string PrefixDeleter::Scope() const {
  const std::string& name = context_.key_namespace();
  const std::string within =
      name.empty() ? "" : " in the namespace " + Escape(name);
  if (const auto& range = arguments_.range) {
    return absl::StrCat(
        " from '", Escape(range->from), "'",
        range->to.empty() ? "" : " up to '" + Escape(range->to) + "'", within);
  }
  if (arguments_.prefix.empty())
    return name.empty() ? " in the cluster" : within;
  return absl::StrCat(" with the prefix '", Escape(arguments_.prefix), "'",
                      within);
}

int PrefixDeleter::ReadPage(int flags, kv739_scan_cursor* cursor,
                            std::string* from, kv739_scan_result** page) {
  const std::string& prefix = arguments_.prefix;
  if (!arguments_.range) {
    return kv739_client_scan(client_, prefix.data(), prefix.size(), 0, flags,
                             cursor, timeout_ms_, page);
  }
  const std::string& to = arguments_.range->to;
  const int code =
      kv739_client_range(client_, from->data(), from->size(), to.data(),
                         to.size(), 0, flags, timeout_ms_, page);
  size_t length = 0;
  const char* const next = kv739_scan_result_next_key(*page, &length);
  from->assign(next, length);
  return code;
}

bool PrefixDeleter::Confirmed() const {
  const bool all = arguments_.prefix.empty() && !arguments_.range;
  context_.io.err << "Delete " << Count(found_, "key") << Scope()
                  << (all ? "? Type 'all' to confirm: " : "? [y/N] ")
                  << std::flush;
  std::string line;
  if (!std::getline(context_.io.in, line)) {
    context_.io.in.clear();
    context_.io.err << std::endl;
  }
  const std::string answer =
      absl::AsciiStrToLower(absl::StripAsciiWhitespace(line));
  return all ? answer == "all" : answer == "y" || answer == "yes";
}

int PrefixDeleter::ForEachPage(int flags, const PageHandler& handle) {
  Interrupt interrupt;
  const absl::StatusOr<kv739_client*> client = context_.Data();
  if (!client.ok()) return context_.FailUsage(client.status());
  client_ = *client;
  std::string from = arguments_.range ? arguments_.range->from : "";
  kv739_scan_cursor cursor = {};
  for (bool more = true; more;) {
    kv739_scan_result* raw = nullptr;
    const int code = ReadPage(flags, &cursor, &from, &raw);
    const Handle<kv739_scan_result> page(raw);
    int exit = code == KV739_OK ? kOk : Stop(code);
    if (exit == kOk && !interrupt.Arrived()) exit = handle(raw);
    // Also after a failure: a pending signal would suppress the summary.
    if (interrupt.Arrived() && exit == kOk) {
      progress_.Clear();
      context_.io.err << "kv739: interrupted" << std::endl;
      return kSignaled + interrupt.signal();
    }
    if (exit != kOk) return exit;
    more = kv739_scan_result_more(raw) != 0;
  }
  progress_.Clear();
  return kOk;
}

int PrefixDeleter::CountKeys() {
  return ForEachPage(KV739_SCAN_KEYS_ONLY, [this](const auto* page) {
    found_ += kv739_scan_result_count(page);
    if (progress_.Due()) progress_.Show("counting: " + Count(found_, "key"));
    return kOk;
  });
}

int PrefixDeleter::DeleteKeys() {
  // A delete returns the old value. Scanning with values limits the bytes of a
  // page, and so the bytes of the responses to its deletes.
  const int exit =
      ForEachPage(0, [this](const auto* page) { return DeletePage(page); });
  context_.changed = deleted_ > 0;
  std::string text = absl::StrCat("deleted ", Count(deleted_, "key"), Scope());
  if (unknown_ > 0)
    absl::StrAppend(&text, ", and possibly ", unknown_, " more");
  if (exit != kOk && deleted_ + unknown_ > 0)
    text += "; run the command again to delete the rest";
  context_.Confirm(text, {{"complete", exit == kOk},
                          {"deleted", deleted_},
                          {"unknown", unknown_}});
  return unknown_ > 0 ? kUnknown : exit;
}

int PrefixDeleter::DeletePage(const kv739_scan_result* page) {
  std::vector<kv739_operation> deletes(kv739_scan_result_count(page));
  if (deletes.empty()) return kOk;
  for (size_t n = 0; n < deletes.size(); ++n) {
    deletes[n].kind = KV739_DELETE;
    deletes[n].key.data =
        kv739_scan_result_key(page, n, &deletes[n].key.length);
  }
  std::vector<int> codes(deletes.size(), KV739_E_INTERNAL);
  const int code = kv739_client_batch(client_, deletes.data(), deletes.size(),
                                      timeout_ms_, codes.data(), nullptr);
  for (const int each : codes) {
    if (each == 0) ++deleted_;
    if (each == KV739_E_UNKNOWN) ++unknown_;
  }
  if (progress_.Due()) progress_.Show("deleting: " + Count(deleted_, "key"));
  return code == KV739_OK ? kOk : Stop(code);
}

int PrefixDeleter::Stop(int code) {
  progress_.Clear();
  return context_.Fail(ExitOf(code), kv739_last_error());
}

}  // namespace

int DeletePrefix(Context& context, const DeletePrefixArguments& arguments) {
  return PrefixDeleter(&context, arguments).Run();
}

}  // namespace kv739::command

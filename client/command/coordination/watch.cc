// watch and elect --observe: take a batch of events, print it, save the cursor.
#include "client/command/coordination/watch.h"

#include <poll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <climits>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "client/api/results.h"
#include "client/command/base/cursor_file.h"
#include "client/command/base/handles.h"
#include "client/command/base/interrupt.h"
#include "client/command/base/option_values.h"
#include "client/command/commands.h"
#include "client/command/coordination/event_lines.h"

namespace kv739::command {
namespace {

// How long a signal or a closed pipe can go unnoticed.
constexpr int kWatchTurnMs = 100;
constexpr size_t kWatchBatchBytes = 64 << 10;
constexpr absl::Duration kBetweenWarnings = absl::Seconds(30);

class WatchPrinter {
 public:
  WatchPrinter(Context* context, const WatchArguments& arguments)
      : context_(*context), arguments_(arguments), leaders_(arguments.key) {}

  int Run();

 private:
  // These return an exit code; kOk lets the watch continue.
  int Open();
  int Turn();
  int Save();
  int OnError(int code, const std::string& message);

  // Returns the library's last code.
  int TakeBatch(std::string* lines);
  // False if not all of it was written.
  bool Print(absl::string_view lines);
  // poll()'s answer for standard output; 0 if it is full.
  int OutputState(int wait_ms) const;
  bool ReaderIsGone() const {
    return (OutputState(0) & (POLLERR | POLLHUP)) != 0;
  }
  // The bytes that are still in the pipe, if the cursor has to wait for them.
  int Unread() const;
  void AwaitReader();
  bool Counted() const {
    return arguments_.count > 0 && events_ >= arguments_.count;
  }

  Context& context_;
  const WatchArguments& arguments_;
  Interrupt interrupt_;
  LeaderLines leaders_;
  Handle<kv739_watch> watch_;
  std::string saved_;  // the cursor in the file
  std::string next_;   // the cursor to save once `next_after_` bytes are read
  int64_t next_after_ = 0;
  int64_t printed_ = 0;  // bytes
  bool tracks_pipe_ = false;
  bool started_ = false;
  uint64_t events_ = 0;
  absl::Time next_warning_ = absl::InfinitePast();
};

int WatchPrinter::Run() {
  int exit = Open();
  // Arrived() is always called: a pending signal would end the process.
  while (!interrupt_.Arrived() && exit == kOk && !Counted() &&
         !ReaderIsGone()) {
    exit = Turn();
  }
  if (exit == kOk) {
    AwaitReader();
    exit = Save();
  }
  if (exit == kOk && !arguments_.cursor_file.empty() && saved_.empty()) {
    context_.io.err
        << "kv739: warning: no cursor was saved, because the listing "
           "was not complete; the next run lists all keys again"
        << std::endl;
  }
  if (exit != kOk || arguments_.count == 0 || Counted()) return exit;
  return interrupt_.signal() != 0 ? interrupt_.Abort() : kUnwritten;
}

int WatchPrinter::Open() {
  if (!arguments_.cursor_file.empty()) {
    absl::StatusOr<std::string> cursor = LoadCursor(arguments_.cursor_file);
    if (!cursor.ok()) return context_.FailUsage(cursor.status());
    saved_ = *std::move(cursor);
    if (saved_.empty() && access(arguments_.cursor_file.c_str(), F_OK) == 0) {
      context_.io.err << "kv739: note: the cursor file "
                      << Escape(arguments_.cursor_file)
                      << " is empty, so earlier events are not printed"
                      << std::endl;
    }
    struct stat out = {};
    tracks_pipe_ =
        fstat(context_.io.out_descriptor, &out) == 0 && S_ISFIFO(out.st_mode);
  }
  const absl::StatusOr<kv739_client*> client = context_.Data();
  if (!client.ok()) return context_.FailUsage(client.status());
  const int flags = KV739_WATCH_NOWAIT |
                    (arguments_.prefix ? 0 : KV739_WATCH_KEY) |
                    (arguments_.list ? KV739_WATCH_LIST : 0) |
                    (arguments_.relist ? KV739_WATCH_RELIST : 0);
  kv739_watch* watch = nullptr;
  const int code = kv739_watch_open(
      *client, arguments_.key.data(), arguments_.key.size(), flags,
      saved_.c_str(), context_.options.timeout_ms, &watch);
  watch_.reset(watch);
  if (code == KV739_OK) return kOk;
  return context_.Fail(
      ExitOf(code),
      absl::StrCat(saved_.empty()
                       ? ""
                       : absl::StrCat("cannot resume from ",
                                      Escape(arguments_.cursor_file), ": "),
                   kv739_last_error()));
}

int WatchPrinter::Turn() {
  // The first cursor is saved before any event is taken. Otherwise a crash
  // could leave no file, and the next run would skip events.
  std::string lines;
  const int code = started_ ? TakeBatch(&lines)
                            : kv739_watch_started(watch_.get(), kWatchTurnMs);
  const std::string message = code < 0 ? kv739_last_error() : "";
  if (!started_ && code == KV739_OK) {
    started_ = true;
    if (context_.io.err_terminal && context_.io.out_terminal) {
      context_.io.err << "watching; press Ctrl-C to stop" << std::endl;
    }
  }
  if (!Print(lines)) return kUnwritten;
  if (const int exit = Save(); exit != kOk) return exit;
  return code < 0 ? OnError(code, message) : kOk;
}

int WatchPrinter::TakeBatch(std::string* lines) {
  const bool json = context_.options.json;
  for (int wait_ms = kWatchTurnMs;
       lines->size() < kWatchBatchBytes && !Counted(); wait_ms = 0) {
    kv739_event* raw = nullptr;
    const int code = kv739_watch_next(watch_.get(), wait_ms, &raw);
    if (code != KV739_OK) return code;
    const Handle<kv739_event> owned(raw);
    const kv::WatchEvent& event = *raw;
    const std::string line = arguments_.leaders ? leaders_.After(event, json)
                                                : WatchLine(event, json);
    if (arguments_.leaders ? !line.empty() : !event.key.empty()) ++events_;
    *lines += line;
  }
  return KV739_OK;
}

bool WatchPrinter::Print(absl::string_view lines) {
  // A write of PIPE_BUF bytes to a writable pipe does not block, so a signal
  // ends the watch even if the reader has stopped.
  constexpr int kPatienceMs = 1000;
  while (!lines.empty()) {
    while (OutputState(kPatienceMs) == 0) {
      if (interrupt_.Arrived()) return false;
    }
    const absl::string_view piece = lines.substr(0, PIPE_BUF);
    if (!(context_.io.out << piece << std::flush)) return false;
    lines.remove_prefix(piece.size());
    printed_ += std::ssize(piece);
  }
  return true;
}

int WatchPrinter::OutputState(int wait_ms) const {
  pollfd out = {context_.io.out_descriptor, POLLOUT, 0};
  if (out.fd < 0) return POLLOUT;
  return poll(&out, 1, wait_ms) > 0 ? out.revents : 0;
}

int WatchPrinter::Unread() const {
  int bytes = 0;
  if (tracks_pipe_) ioctl(context_.io.out_descriptor, FIONREAD, &bytes);
  return bytes;
}

void WatchPrinter::AwaitReader() {
  // A program that reads only after our exit must not wait forever.
  const absl::Time first_read_by = SteadyNow() + absl::Seconds(5);
  while (Unread() > 0 && !ReaderIsGone() && !interrupt_.Arrived()) {
    if (Unread() >= printed_ && SteadyNow() >= first_read_by) {
      context_.io.err << "kv739: warning: saving the cursor although no event "
                         "has been read from the pipe"
                      << std::endl;
      tracks_pipe_ = false;
    }
    interrupt_.Wait(absl::Milliseconds(5));
  }
}

int WatchPrinter::Save() {
  if (arguments_.cursor_file.empty()) return kOk;
  const int unread = Unread();
  if (unread == 0 || next_.empty()) {
    next_ = kv739_watch_cursor(watch_.get());
    next_after_ = printed_;
  }
  // Before our first line, the pipe can hold only those of other programs.
  if (next_after_ > 0 && printed_ - unread < next_after_) return kOk;
  std::string cursor = std::exchange(next_, "");
  if (cursor.empty() || cursor == saved_) return kOk;
  // If the output is a file, it must not lag behind after a power failure.
  fdatasync(context_.io.out_descriptor);
  const absl::Status status = SaveCursor(arguments_.cursor_file, cursor);
  if (!status.ok()) {
    return context_.Fail(kUnwritten, std::string(status.message()));
  }
  saved_ = std::move(cursor);
  return kOk;
}

int WatchPrinter::OnError(int code, const std::string& message) {
  if (code == KV739_E_GONE) {
    return context_.Fail(
        kGone, message +
                   "; changes were missed. Run again with --relist to list "
                   "the current keys and continue");
  }
  if (kv739_is_retryable(code) == 0)
    return context_.Fail(ExitOf(code), message);
  if (SteadyNow() >= next_warning_) {
    context_.io.err << "kv739: warning: " << message << "; retrying"
                    << std::endl;
    next_warning_ = SteadyNow() + kBetweenWarnings;
  }
  interrupt_.Wait(absl::Milliseconds(kWatchTurnMs));
  return kOk;
}

constexpr char kWatchHelp[] =
    "Prints one line per change, with tabs between the fields: `put KEY "
    "VALUE`, `delete KEY`, `expired KEY` or `touched KEY TTL`. Bytes that are "
    "not text appear as \\xNN. The changes of each key are in order. `synced` "
    "ends a listing, and `reset` starts a new one; --count ignores both. The "
    "watch retries while the cluster is unreachable. With --count, the exit "
    "status is 0 only if that many events came.\n"
    "The cursor file passes an event once it is written or, in a pipe, read. "
    "So a crash of kv739 can repeat events but never skips any. A reader that "
    "fails loses the events that it has read but not handled: one for the "
    "shell's `read`, more for a program with a buffer. By default, servers "
    "keep events for 10 minutes; with an older cursor the exit status is 7.";

}  // namespace

int WatchKeys(Context& context, const WatchArguments& arguments) {
  return WatchPrinter(&context, arguments).Run();
}

CLI::Option* AddCount(CLI::App* verb, uint64_t* count, const char* help) {
  const auto set = [count](const std::string& word) {
    if (!absl::SimpleAtoi(word, count) || *count == 0) {
      throw CLI::ValidationError("--count",
                                 "not a positive number: " + Escape(word));
    }
  };
  return verb->add_option_function<std::string>("-n,--count", set, help)
      ->type_name("N");
}

void AddWatch(Command* app) {
  auto* const a = app->Keep<WatchArguments>();
  auto* const prefix = app->Keep<std::string>();
  CLI::App* verb =
      app->Add("watch", "Print the changes of a key or prefix",
               {"kv739 watch greeting --count 1",
                "kv739 watch --prefix config/ --list",
                "kv739 watch --prefix orders/ --cursor-file cursor --json"})
          ->footer(kWatchHelp);
  const CLI::Option* key =
      verb->add_option("KEY", a->key, "Key name")->check(MayBeEmpty());
  // The value is optional, so that `watch KEY --prefix` works too.
  const CLI::Option* by_prefix =
      verb->add_option("--prefix", *prefix,
                       "Watch the keys with this prefix ('' for all)")
          ->type_name("PREFIX")
          ->expected(0, 1)
          ->check(MayBeEmpty());
  verb->add_flag("--list", a->list,
                 "First print the current keys, unless resuming");
  verb->add_option("--cursor-file", a->cursor_file,
                   "Save the position in FILE, and resume from it")
      ->type_name("FILE");
  verb->add_flag("--relist", a->relist,
                 "If events are gone, list the keys and continue");
  AddCount(verb, &a->count, "Exit after this many events");
  verb->callback([app, a, prefix, key, by_prefix] {
    a->prefix = by_prefix->count() > 0;
    if (key->count() == 0) {
      if (!a->prefix) throw CLI::RequiredError("KEY or --prefix");
      a->key = *prefix;
    } else if (!prefix->empty()) {
      throw CLI::ValidationError("give either KEY or --prefix PREFIX");
    }
    app->Choose([a](Context& c) { return WatchKeys(c, *a); });
  });
}

}  // namespace kv739::command

// hiredis: binary values, a pipeline, and a transaction that WATCH aborts.
#include <hiredis/hiredis.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EXPECT(condition) Expect(condition, #condition, __LINE__)

static void Expect(int holds, const char* condition, int line) {
  if (holds) return;
  fprintf(stderr, "line %d: expected %s\n", line, condition);
  exit(1);
}

// The reply is valid until the next call.
static const redisReply* Call(redisContext* context, const char* format, ...) {
  static redisReply* reply = nullptr;
  freeReplyObject(reply);
  va_list arguments;
  va_start(arguments, format);
  reply = redisvCommand(context, format, arguments);
  va_end(arguments);
  EXPECT(reply != nullptr);
  return reply;
}

static redisContext* Connect(const char* port) {
  redisContext* context =
      redisConnect("127.0.0.1", (int)strtol(port, nullptr, 10));
  EXPECT(context != nullptr && context->err == 0);
  return context;
}

static void CheckBinaryValue(redisContext* context) {
  const char value[] = {'a', '\0', '\r', '\n', 'b'};
  EXPECT(Call(context, "SET c:binary %b", value, sizeof value)->type ==
         REDIS_REPLY_STATUS);
  const redisReply* reply = Call(context, "GET c:binary");
  EXPECT(reply->len == sizeof value);
  EXPECT(memcmp(reply->str, value, sizeof value) == 0);
  EXPECT(Call(context, "INCR c:binary")->type == REDIS_REPLY_ERROR);
  EXPECT(Call(context, "GET c:missing")->type == REDIS_REPLY_NIL);
}

static void CheckPipeline(redisContext* context) {
  const int commands = 500;
  for (int i = 1; i <= commands; ++i) {
    EXPECT(redisAppendCommand(context, "INCR c:counter") == REDIS_OK);
  }
  for (int i = 1; i <= commands; ++i) {
    void* reply = nullptr;
    EXPECT(redisGetReply(context, &reply) == REDIS_OK);
    EXPECT(((redisReply*)reply)->integer == i);
    freeReplyObject(reply);
  }
}

static void CheckWatch(redisContext* context, redisContext* other) {
  Call(context, "WATCH c:watched");
  Call(other, "SET c:watched theirs");
  Call(context, "MULTI");
  Call(context, "SET c:watched ours");
  EXPECT(Call(context, "EXEC")->type == REDIS_REPLY_NIL);
  EXPECT(strcmp(Call(context, "GET c:watched")->str, "theirs") == 0);
}

int main(int argc, char** argv) {
  EXPECT(argc == 2);
  redisContext* context = Connect(argv[1]);
  redisContext* other = Connect(argv[1]);
  CheckBinaryValue(context);
  CheckPipeline(context);
  CheckWatch(context, other);
  redisFree(other);
  redisFree(context);
  return 0;
}

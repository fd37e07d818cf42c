// Puts and gets a key over gRPC. The argument is the address of a server.
import com.google.protobuf.ByteString;
import io.grpc.ManagedChannelBuilder;
import java.util.concurrent.TimeUnit;
import kv739.v1.GetRequest;
import kv739.v1.KeyValueGrpc;
import kv739.v1.PutRequest;

class HelloGrpc {
  public static void main(String[] arguments) {
    var channel = ManagedChannelBuilder.forTarget(arguments[0]).usePlaintext().build();
    var kv = KeyValueGrpc.newBlockingStub(channel).withDeadlineAfter(5, TimeUnit.SECONDS);
    var key = ByteString.copyFromUtf8("greeting");
    var value = ByteString.copyFromUtf8("hello from Java");
    kv.put(PutRequest.newBuilder().setKey(key).setValue(value).setForward(true).build());
    var answer = kv.get(GetRequest.newBuilder().setKey(key).setForward(true).build());
    System.out.println(answer.getValue().toStringUtf8());
    channel.shutdown();
  }
}

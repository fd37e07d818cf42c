// Puts and gets a key over HTTP. The argument is the URL of a server.
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;

class HelloHttp {
  public static void main(String[] arguments) throws Exception {
    var client = HttpClient.newHttpClient();
    var request = HttpRequest.newBuilder(URI.create(arguments[0] + "/v1/kv/greeting"));
    var value = BodyPublishers.ofString("hello from Java");
    var put = client.send(request.PUT(value).build(), BodyHandlers.ofString());
    if (put.statusCode() >= 300) throw new Exception(put.body());
    System.out.println(client.send(request.GET().build(), BodyHandlers.ofString()).body());
  }
}

// A client for the system example. It reads and writes one JSON object per line
// (docs/client-programs.md).
// Change call() to fit your system. Log only to standard error, and never retry a write.

import java.io.*;
import java.net.*;
import java.util.regex.Pattern;

public class Client {
    /** Answers "fail" only if the operation certainly has no effect, now or later. */
    static String call(String address, String request) throws IOException {
        String f = field(request, "f"), url = "http://" + address + "/" + field(request, "key");
        switch (f) {
            case "read": // The value is null if the key has none.
                return "\"ok\": " + field(send(url, null, 5), "value");
            case "write":
                send(url, "{\"value\": " + field(request, "value") + "}", 5);
                return "\"ok\": null";
            default: // such as cas, leader and settings
                return reason("fail", "no " + f);
        }
    }

    static String send(String url, String body, int redirects) throws IOException {
        var http = (HttpURLConnection) URI.create(url).toURL().openConnection();
        http.setInstanceFollowRedirects(false);
        http.setConnectTimeout(4000);
        http.setReadTimeout(4000);
        if (body != null) {
            http.setDoOutput(true);
            http.setRequestProperty("Content-Type", "application/json");
            // Without this mode, the JDK sends a POST again if its response is lost.
            http.setFixedLengthStreamingMode(body.getBytes().length);
            http.getOutputStream().write(body.getBytes());
        }
        int status = http.getResponseCode();
        String location = http.getHeaderField("Location");
        // Only 307 and 308 ask for the same write again. After another redirect, it may have happened.
        boolean follows = body == null ? status / 100 == 3 : status == 307 || status == 308;
        if (status != 200) http.disconnect();
        if (follows && location != null && redirects > 0) {
            return send(URI.create(url).resolve(location).toString(), body, redirects - 1);
        }
        if (status != 200) throw new IOException("status " + status);
        try (var response = http.getInputStream()) {
            return new String(response.readAllBytes());
        }
    }

    /** A number, a word or a flat list in a JSON object. For nested values, use a JSON library. */
    static String field(String json, String name) throws IOException {
        var match = Pattern.compile('"' + name + "\"\\s*:\\s*\"?(\\[.*?]|[^\",}]*)[\",}]").matcher(json);
        if (!match.find()) throw new IOException("no " + name + " in " + json);
        return match.group(1).strip();
    }

    static String reason(String outcome, Object why) {
        return '"' + outcome + "\": \"" + why.toString().replaceAll("[^ -~]|[\"\\\\]", " ") + '"';
    }

    public static void main(String[] args) {
        // With --client-processes, requests overlap and have ids.
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(request -> new Thread(() -> {
            String id = "", answer;
            try {
                if (request.contains("\"id\":")) id = ", \"id\": " + field(request, "id");
                answer = call(args[0], request);
            } catch (Exception error) {
                answer = reason(error instanceof ConnectException ? "fail" : "unknown", error);
            }
            System.out.println("{" + answer + id + "}");
        }).start());
    }
}

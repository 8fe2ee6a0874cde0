// Loads.java - the loads of a Java application, over any library; ../../clients.py has the rules.
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.util.List;
import java.util.Scanner;
import java.util.function.Consumer;

abstract class Loads {
    static final String NAME = System.getenv("DRILL_NAME");
    static final String LIBRARY = System.getenv("DRILL_LIBRARY");
    static final String LIMITER = System.getenv("DRILL_LIMITER");
    static final List<String> SENTINELS = List.of(System.getenv("DRILL_ADDRESSES").split(","));

    private PrintStream journal;
    private volatile double pauseS = 0.5;

    abstract long limit(String key);

    abstract void set(String key, String value);

    abstract String get(String key);

    abstract void push(String key, String job);

    /** Returns the next job, or null after some seconds without one. */
    abstract String pop(String key) throws InterruptedException;

    abstract void publish(String channel, String message);

    abstract void subscribe(String channel, Consumer<String> hear);

    private interface Step {
        Object run(long began) throws InterruptedException;
    }

    private static long now() {
        return System.nanoTime() / 1000;
    }

    private synchronized void note(String kind, String load, long began, Object value) {
        String json = value instanceof String text
            ? '"' + text.replaceAll("[^ -~]|[\"\\\\]", " ") + '"' : String.valueOf(value);
        journal.print("[%d,\"%s\",\"%s\",%d,%s]\n".formatted(now(), kind, load, began, json));
    }

    /** Starts a load.  The worker notes its jobs itself, and pauses only after an error. */
    private void repeat(String load, Step step) {
        new Thread(() -> {
            try {
                for (;;) {
                    long began = now();
                    try {
                        Object result = step.run(began);
                        if (load.equals("worker")) {
                            continue;
                        }
                        note("ok", load, began, result);
                    } catch (RuntimeException error) {
                        note("error", load, began, error + ": " + error.getCause());
                    }
                    Thread.sleep((long) (1000 * pauseS * (0.5 + Math.random())));
                }
            } catch (InterruptedException interrupt) {
                System.exit(1);
            }
        }).start();
    }

    void run() throws IOException {
        journal = new PrintStream(new FileOutputStream(System.getenv("DRILL_JOURNAL"), true));
        subscribe(LIBRARY, message -> note("got", "subscriber", Long.parseLong(message), NAME));
        repeat("limiter", began -> limit(NAME + ":limit"));
        repeat("cache", began -> {
            set(NAME + ":page", "" + began);
            return ("" + began).equals(get(NAME + ":page"));
        });
        repeat("producer", began -> {
            push("queue:" + NAME, "" + began);
            return null;
        });
        repeat("publisher", began -> {
            publish(LIBRARY, "" + began);
            return null;
        });
        repeat("worker", began -> {
            String job = pop("queue:" + NAME);
            if (job != null) {
                note("got", "worker", Long.parseLong(job), NAME);
            }
            return null;
        });
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            pauseS = Double.parseDouble(input.nextLine());
        }
        System.exit(0);
    }
}

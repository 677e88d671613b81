import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs several clients, each in its own thread, until stdin ends. A thread stops and prints an error at its first exception, as
 * a simple program would. The output has the format of the Go package driver.
 */
public class Stress {
    static final int KEYS = 24;
    static final long STAY = Duration.ofSeconds(5).toNanos();
    static final AtomicBoolean over = new AtomicBoolean();

    interface Client {
        void run(int number) throws Exception;
    }

    public static void main(String[] args) throws Exception {
        String bootstrap = args[1];
        String topic = args[2];
        int clients = Integer.parseInt(args[3]);
        switch (args[0]) {
            case "write":
                run(clients, n -> write(bootstrap, topic, n, args[4], Integer.parseInt(args[5]), Integer.parseInt(args[6])));
                break;
            case "read":
                run(clients, n -> read(bootstrap, topic, n, args[4]));
                break;
            default:
                throw new IllegalArgumentException(args[0]);
        }
    }

    static void run(int clients, Client client) throws Exception {
        List<Thread> threads = new ArrayList<>();
        for (int i = 0; i < clients; i++) {
            int number = i;
            Thread t = new Thread(() -> {
                try {
                    client.run(number);
                } catch (Throwable e) {
                    Driver.say("error client " + number + " has ended: " + e + " " + e.getCause());
                }
            });
            threads.add(t);
            t.start();
        }
        System.in.transferTo(java.io.OutputStream.nullOutputStream());
        over.set(true);
        for (Thread t : threads) {
            t.join();
        }
    }

    /** Sends a burst of records ten times a second, and prints acknowledgements if acks is all. */
    static void write(String bootstrap, String topic, int number, String acks, int burst, int size) throws Exception {
        Properties p = new Properties();
        p.put("bootstrap.servers", bootstrap);
        p.put("key.serializer", StringSerializer.class.getName());
        p.put("value.serializer", StringSerializer.class.getName());
        p.put("acks", acks);
        p.put("enable.idempotence", Boolean.toString(acks.equals("all")));
        p.put("buffer.memory", "8388608");
        String padding = "." + "x".repeat(size);
        for (int i = 0; !over.get();) {
            long began = System.nanoTime();
            try (KafkaProducer<String, String> producer = new KafkaProducer<>(p)) {
                for (; !over.get() && stays(number, began); i++) {
                    String key = String.format("%c%02d", 'a' + number, i % KEYS);
                    String name = String.format("%s-%07d", key, i);
                    producer.send(new ProducerRecord<>(topic, key, name + padding), (kept, err) -> {
                        if (!acks.equals("all")) {
                            return;
                        }
                        if (err == null) {
                            Driver.say("ack " + name + " " + kept.partition() + " " + kept.offset());
                        } else {
                            Driver.say("fail " + name + " " + err);
                        }
                    });
                    if (i % burst == burst - 1) {
                        Thread.sleep(100);
                    }
                }
            }
        }
    }

    /** The first client of each kind closes and starts again every few seconds, so the group rebalances. */
    static boolean stays(int number, long began) {
        return number > 0 || System.nanoTime() - began < STAY;
    }

    static void read(String bootstrap, String topic, int number, String group) {
        Properties p = new Properties();
        p.put("bootstrap.servers", bootstrap);
        p.put("key.deserializer", StringDeserializer.class.getName());
        p.put("value.deserializer", StringDeserializer.class.getName());
        p.put("auto.offset.reset", "earliest");
        p.put("group.id", group);
        // A killed coordinator may forget that a member has left. Each later coordinator then waits this long for that member.
        p.put("session.timeout.ms", "15000");
        while (!over.get()) {
            long began = System.nanoTime();
            try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(p)) {
                consumer.subscribe(Collections.singleton(topic));
                while (!over.get() && stays(number, began)) {
                    for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofMillis(500))) {
                        Driver.say("rec " + r.partition() + " " + r.offset() + " " + r.value().substring(0, r.value().indexOf('.')));
                    }
                }
            }
        }
    }
}

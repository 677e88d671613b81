import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.PartitionInfo;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.internals.AppInfoParser;

/** Drives Kafka's own client for Java; the command line is that of the Go package driver. */
public class Driver {
    public static void main(String[] args) throws Exception {
        switch (args[0]) {
            case "version":
                say("kafka-clients " + AppInfoParser.getVersion());
                break;
            case "produce":
                produce(args[1], args[2], args[4]);
                break;
            case "consume":
                consume(args[1], args[2], args[3]);
                break;
            default:
                throw new IllegalArgumentException(args[0]);
        }
    }

    static synchronized void say(String line) {
        System.out.println(line.replace('\n', ';'));
        System.out.flush();
    }

    /** Signs in as the environment says. */
    static Properties login() {
        Properties p = new Properties();
        String user = System.getenv("LOGIN_USER");
        String ca = System.getenv("LOGIN_CA");
        if (user != null) {
            p.put("security.protocol", ca == null ? "SASL_PLAINTEXT" : "SASL_SSL");
            String mechanism = System.getenv("LOGIN_MECHANISM");
            p.put("sasl.mechanism", mechanism);
            p.put("sasl.jaas.config", "org.apache.kafka.common.security."
                + (mechanism.equals("PLAIN") ? "plain.Plain" : "scram.Scram") + "LoginModule required username=\"" + user
                + "\" password=\"" + System.getenv("LOGIN_PASSWORD") + "\";");
        }
        if (ca != null) {
            p.put("ssl.truststore.type", "PEM");
            p.put("ssl.truststore.location", ca);
        }
        return p;
    }

    /** The default settings are acks=all and idempotence, so there is but one mode. */
    static void produce(String bootstrap, String topic, String codec) throws Exception {
        Properties p = login();
        p.put("bootstrap.servers", bootstrap);
        p.put("key.serializer", StringSerializer.class.getName());
        p.put("value.serializer", StringSerializer.class.getName());
        if (!codec.equals("default")) {
            p.put("compression.type", codec);
        }
        p.load(new java.io.StringReader(System.getenv().getOrDefault("PRODUCER_SETTINGS", "").replace(' ', '\n')));
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(p)) {
            String line;
            var in = new java.io.BufferedReader(new java.io.InputStreamReader(System.in, StandardCharsets.UTF_8));
            if (p.containsKey("transactional.id")) {
                produceInTransactions(producer, topic, in);
                return;
            }
            while ((line = in.readLine()) != null) {
                int space = line.indexOf(' ');
                String value = line.substring(space + 1);
                producer.send(new ProducerRecord<>(topic, line.substring(0, space), value), (kept, err) -> {
                    if (err == null) {
                        say("ack " + value + " " + kept.partition() + " " + kept.offset());
                    } else {
                        say("fail " + value + " " + err);
                    }
                });
            }
        }
    }

    /** Each transaction takes all lines that wait, so that the producer catches up after a pause. */
    static void produceInTransactions(KafkaProducer<String, String> producer, String topic, java.io.BufferedReader in)
            throws java.io.IOException {
        repeatAfterTimeouts(producer::initTransactions);
        List<ProducerRecord<String, String>> records = new ArrayList<>();
        String line;
        while ((line = in.readLine()) != null) {
            String[] keyAndValue = line.split(" ", 2);
            records.add(new ProducerRecord<>(topic, keyAndValue[0], keyAndValue[1]));
            if (!in.ready()) {
                transact(producer, records);
                records.clear();
            }
        }
    }

    /** Writes records in one transaction. After a fatal error the abort throws. */
    static void transact(KafkaProducer<String, String> producer, List<ProducerRecord<String, String>> records) {
        producer.beginTransaction();
        try {
            records.forEach(r -> producer.send(r));
            repeatAfterTimeouts(producer::commitTransaction);
            records.forEach(r -> say("ack " + r.value() + " -1 -1"));
        } catch (KafkaException e) {
            records.forEach(r -> say("fail " + r.value() + " " + e));
            repeatAfterTimeouts(producer::abortTransaction);
        }
    }

    /** A timeout leaves the outcome of a commit or an abort open, and the client then allows only the same call. */
    static void repeatAfterTimeouts(Runnable call) {
        while (true) {
            try {
                call.run();
                return;
            } catch (TimeoutException e) {
                System.err.println(e);
            }
        }
    }

    /** Says which partitions a member gets and gives up. */
    static class Owner implements ConsumerRebalanceListener {
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            report("gets", partitions);
        }

        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            report("gives", partitions);
        }

        static void report(String verb, Collection<TopicPartition> partitions) {
            for (TopicPartition p : partitions) {
                say(verb + " " + p.topic() + "/" + p.partition() + " " + ChronoUnit.MICROS.between(Instant.EPOCH, Instant.now()));
            }
        }
    }

    static void consume(String bootstrap, String topic, String group) throws Exception {
        Properties p = login();
        p.put("bootstrap.servers", bootstrap);
        p.put("key.deserializer", StringDeserializer.class.getName());
        p.put("value.deserializer", StringDeserializer.class.getName());
        p.put("auto.offset.reset", "earliest");
        boolean alone = group.equals("-");
        if (!alone) {
            p.put("group.id", group);
        }
        Map.of("GROUP_PROTOCOL", "group.protocol", "GROUP_ASSIGNOR", "group.remote.assignor",
                "GROUP_INSTANCE", "group.instance.id", "ISOLATION_LEVEL", "isolation.level")
            .forEach((variable, setting) -> {
                if (System.getenv(variable) != null) {
                    p.put(setting, System.getenv(variable));
                }
            });
        KafkaConsumer<String, String> consumer = new KafkaConsumer<>(p);
        AtomicBoolean over = new AtomicBoolean();
        Thread stdin = new Thread(() -> {
            try {
                System.in.transferTo(java.io.OutputStream.nullOutputStream());
            } catch (java.io.IOException e) {
                say("error " + e);
            }
            over.set(true);
            consumer.wakeup();
        });
        stdin.setDaemon(true);
        stdin.start();
        if (alone) {
            List<TopicPartition> all = new ArrayList<>();
            for (PartitionInfo i : consumer.partitionsFor(topic)) {
                all.add(new TopicPartition(topic, i.partition()));
            }
            consumer.assign(all);
            consumer.seekToBeginning(all);
        } else if (!p.containsKey("group.protocol")) {
            consumer.subscribe(Collections.singleton(topic));
        } else if (topic.startsWith("^")) {
            consumer.subscribe(new SubscriptionPattern(topic), new Owner());
        } else {
            consumer.subscribe(Collections.singleton(topic), new Owner());
        }
        try (consumer) {
            while (!over.get()) {
                try {
                    for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofSeconds(1))) {
                        say("rec " + r.partition() + " " + r.offset() + " " + r.value());
                    }
                } catch (WakeupException e) {
                    // stdin has ended
                } catch (RuntimeException e) {
                    say("error " + e);
                }
            }
        }
    }
}

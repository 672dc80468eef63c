import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.errors.UnreleasedInstanceIdException;
import org.apache.kafka.common.errors.UnsupportedAssignorException;

/** Java's consumer with `group.protocol=consumer` (KIP-848). Arguments: BOOTSTRAP SCENARIO. */
public class ConsumerProtocol {
    private static final int PARTITIONS = GroupChecks.PARTITIONS;

    private final Checks c;
    private final Map<String, AtomicInteger> seen = new ConcurrentHashMap<>();

    private ConsumerProtocol(Checks c) {
        this.c = c;
    }

    public static void main(String[] args) throws Exception {
        Checks.run(args[0], args[1], c -> new ConsumerProtocol(c).run(args[1]));
    }

    private void run(String scenario) throws Exception {
        switch (scenario) {
            case "uniform", "range" ->
                GroupChecks.comeAndGo(c, properties("group.remote.assignor", scenario));
            case "pattern" -> pattern();
            case "static" -> staticMembers();
            case "migration" -> migration();
            default -> throw new IllegalArgumentException(scenario);
        }
    }

    private Object[] properties(Object... more) {
        var common = Stream.of("group.id", c.name, "group.protocol", "consumer");
        return Stream.concat(common, Stream.of(more)).toArray();
    }

    private GroupChecks.Member member(Object subscription, Object... more) {
        return new GroupChecks.Member(c, seen, subscription, properties(more));
    }

    private static void fails(GroupChecks.Member member, Class<?> error) throws Exception {
        Checks.until("a failure", () -> member.failure != null);
        Checks.holds(error.isInstance(member.failure), "it failed with " + member.failure);
    }

    private void pattern() throws Exception {
        String first = c.topic("p1", 2);
        var member = member(new SubscriptionPattern(c.name + "-p[0-9]"));
        GroupChecks.share(2, member);
        c.topic("p1-longer", 1);
        String second = c.topic("p2", 3);
        GroupChecks.share(5, member);
        Checks.get(c.admin.createPartitions(Map.of(first, NewPartitions.increaseTo(4))).all());
        GroupChecks.share(7, member);
        c.fill(second, 2, 5);
        Checks.until("records of the new topic", () -> seen.size() == 5);
        member.leave();
    }

    private void staticMembers() throws Exception {
        var topics = List.of(c.topic("t", PARTITIONS));
        var one = member(topics, "group.instance.id", "one");
        var two = member(topics, "group.instance.id", "two");
        GroupChecks.share(PARTITIONS, one, two);
        fails(member(topics, "group.instance.id", "one"), UnreleasedInstanceIdException.class);
        fails(member(topics, "group.remote.assignor", "none"), UnsupportedAssignorException.class);
        var before = Set.copyOf(one.assigned);
        one.leave();
        var again = member(topics, "group.instance.id", "one");
        GroupChecks.share(PARTITIONS, again, two);
        Checks.same(before, again.assigned, "partitions after a restart");
        again.leave();
        two.leave();
    }

    /** A classic group is upgraded and downgraded while its members consume. */
    private void migration() throws Exception {
        String topic = c.topic("t", PARTITIONS);
        var classic = member(List.of(topic), "group.protocol", "classic");
        consume(topic, GroupType.CLASSIC, classic);
        var modern = member(List.of(topic));
        consume(topic, GroupType.CONSUMER, classic, modern);
        modern.leave();
        consume(topic, GroupType.CLASSIC, classic);
        classic.leave();
        Checks.holds(seen.values().stream().allMatch(n -> n.get() == 1), "duplicates: " + seen);
    }

    private void consume(String topic, GroupType type, GroupChecks.Member... all) throws Exception {
        GroupChecks.share(PARTITIONS, all);
        int total = seen.size() + 2 * PARTITIONS;
        GroupChecks.fillAll(c, topic, 2);
        Checks.until("records", () -> seen.size() == total);
        var groups = Checks.get(c.admin.describeConsumerGroups(List.of(c.name)).all());
        Checks.same(type, groups.get(c.name).type(), "group type");
    }
}

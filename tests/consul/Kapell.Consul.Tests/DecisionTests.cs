using Kapell.Consul.Cluster;
using Kapell.Consul.Membership;
using Kapell.Consul.Replication;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;
using Kapell.Etcd.Client;
using Kapell.Etcd.Server.Embedded;

namespace Kapell.Consul.Tests;

/// <summary>The parts that decide, stepped without an agent.</summary>
public sealed class DecisionTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_renamed_agent_loses_its_former_node(bool isBackQuickly)
    {
        MemberStatus former = isBackQuickly ? MemberStatus.Alive : MemberStatus.Failed;
        (Draft draft, Member one) = (new(State.Empty, default), new("id", "one", "192.0.2.1", 8301, 0, "", former));
        draft.SetMember(one with { ID = "other", Name = "lost", Status = MemberStatus.Failed }, "dc1");
        draft.SetMember(one, "dc1");
        draft.SetMember(one with { Name = "two", Status = MemberStatus.Alive }, "dc1");
        if (isBackQuickly)
        {
            draft.SetMember(one with { Status = MemberStatus.Failed }, "dc1");
        }

        Assert.Equal(["lost", "two"], draft.State.Members().Select(static m => m.Name));
        Assert.Null(draft.State[Keys.Node("one")]);
    }

    [Fact]
    public void A_stalled_leader_ends_no_session_and_a_new_leader_starts_every_TTL_again()
    {
        Draft draft = new(State.Empty, default);
        draft.SetNode(new Node("", "n", "a", "dc1", null, null));
        draft.CreateSession(new Session("s", "", "n", 0, "release", "10s", [], null));
        int SecondsUntilEnd(TimeSpan step)
        {
            Expiry expiry = new(draft.State, "dc1", default);
            return Enumerable.Range(1, 100).First(_ =>
            {
                Draft next = new(draft.State, default);
                expiry.Step(next, step);
                return next.State[Keys.Sessions + "s"] is null;
            });
        }

        Assert.Equal((20, 20), (SecondsUntilEnd(TimeSpan.FromSeconds(1)), SecondsUntilEnd(TimeSpan.FromHours(1))));
    }

    [Fact]
    public void Reaping_tombstones_lowers_no_index()
    {
        Draft draft = new(State.Empty, default);
        draft.SetKey("a/b", new KeyValue(0, 0, "", default));
        (draft = new Draft(draft.State, default)).DeleteKey("a/b");
        (ulong deleted, Expiry expiry) = (draft.Index, new Expiry(draft.State, "dc1", default));
        for (int i = 0; i < 15 * 60; i++)
        {
            expiry.Step(draft = new Draft(draft.State, default), TimeSpan.FromSeconds(1));
        }

        Assert.Empty(draft.State.Range(Keys.Tombstones));
        Assert.True(draft.State.TreeIndex("a") >= deleted && draft.State.KeyIndex("a/b") >= deleted);
    }

    [Fact]
    public void Neighbouring_deletions_are_one_range_that_covers_no_remaining_row()
    {
        Draft draft = new(State.Empty, default);
        draft.Put("c", []);
        Assert.Equal(["c/1/a c/1/b\0", "put", "c/1/d "], StoreLayout.Operations(1, draft.State, ["d", "b", "c", "a"]).Select(static o =>
            o is EtcdDelete d ? $"{System.Text.Encoding.UTF8.GetString(d.Key.Span)} {System.Text.Encoding.UTF8.GetString(d.End.Span)}"
                : "put"));
    }

    [Fact]
    public void Only_the_lowest_of_enough_fresh_servers_founds_and_only_if_all_known_ones_answer()
    {
        static Hello Of(string name, string store = "") =>
            new(new Member(name, name, "a", 1, 2, name, MemberStatus.Alive), "dc1", 3, store, "off", []);
        Hello a = Of("a"), b = Of("b"), c = Of("c");
        Assert.Equal([a.Self, b.Self, c.Self], Greeter.Founders(a, [c, b, Of("d")], []));
        Assert.Empty(Greeter.Founders(b, [a, c], []));
        Assert.Empty(Greeter.Founders(a, [b, b, a], []));
        Assert.Empty(Greeter.Founders(a, [b, c, Of("d", "store")], []));
        Assert.Empty(Greeter.Founders(a, [b, c], [Of("silent").Self]));

        Hello older = a with { Expect = 1, SavedIndex = 5 }, newer = b with { Expect = 1, SavedIndex = 9 };
        Assert.Empty(Greeter.Founders(older, [newer], []));
        Assert.Equal([newer.Self], Greeter.Founders(newer, [older], []));
        Assert.Empty(Greeter.Founders(a, [c, Of("d"), newer], []));
        Assert.Empty(Greeter.Founders(newer with { Expect = 3 }, [a], []));
        Assert.Equal([newer.Self], Greeter.Founders(newer with { Expect = 3 }, [a, c], []));
    }

    [Theory]
    [InlineData("\uFEFFa = 1 # c\r\nb \"x y\" { c = [true, \"\\n\",] } // d", """{"a":1,"b":{"x y":{"c":[true,"\n"]}}}""")]
    [InlineData("/* c */ a = { b = 1, b = 2 }", """{"a":{"b":1,"b":2}}""")]
    [InlineData("a = <<-END\n  x\n  END\n", """{"a":"x\n"}""")]
    public void HCL_becomes_JSON(string text, string json) => Assert.Equal(json, Hcl.Parse(text).GetRawText());

    [Theory]
    [InlineData("a = b")]
    [InlineData("a { b = 1")]
    [InlineData("a = \"\\x\"")]
    [InlineData("a = [[[[[[[[[[[[[[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]")]
    public void Invalid_HCL_is_refused_with_its_line(string text) =>
    Assert.StartsWith("line 1: ", Assert.Throws<FormatException>(() => Hcl.Parse(text)).Message);

    [Fact]
    public void A_filter_is_limited_in_length_and_depth()
    {
        Assert.Contains("characters",
            Assert.Throws<ConsulException>(() => Filter.Compile(new string('a', Filter.LengthMax + 1), [])).Message);
        Assert.Contains("nested", Assert.Throws<ConsulException>(() => Filter.Compile(new string('(', 100), [])).Message);
    }

    [Fact]
    public void A_change_wakes_only_the_waiters_of_its_row_and_prefixes()
    {
        Waiters waiters = new();
        Waiters.Topic[] topics = [waiters.Join("k/a", false), waiters.Join("k/ab", false), waiters.Join("k/a", true),
            waiters.Join("k/b", true), waiters.Join("k/abc", true)];
        waiters.Wake(["k/ab"]);
        Assert.Equal([false, true, true, false, false], topics.Select(static t => t.Task.IsCompleted));
        for (int i = topics.Length; i < Waiters.WaitersMax; i++)
        {
            waiters.Join("k/a", false);
        }

        Assert.Equal(429, Assert.Throws<ConsulException>(() => waiters.Join("k/a", false)).Status);
    }

    [Fact]
    public void A_change_wakes_the_waiter_of_a_prefix_that_is_the_whole_key()
    {
        Waiters waiters = new();
        Waiters.Topic tree = waiters.Join("k/app", isPrefix: true);
        waiters.Wake(["k/app"]);
        Assert.True(tree.Task.IsCompleted, "a blocking query for kv/app?recurse must return when the key app changes");
    }

    [Theory]
    [InlineData(true, 0, false)]
    [InlineData(false, 0, false)] // added since the leader's last tick
    [InlineData(false, 3, true)]
    public void The_last_voter_waits_for_a_joining_server_until_that_one_is_silent(bool isHeard, int silentSeconds, bool mayStop)
    {
        Member leaving = new("a", "a", "192.0.2.1", 8301, 8300, "a", MemberStatus.Left);
        MemberView voter = new(1, "a", "http://192.0.2.1:8300", Votes: true) { IsHeard = true };
        MemberView joining = new(2, "", "http://192.0.2.2:8300", Votes: false)
        {
            IsHeard = isHeard,
            Silence = TimeSpan.FromSeconds(silentSeconds),
        };
        Facts facts = new(new MembershipView(1, 1, 1, [voter, joining]), [leaving], AutopilotSettings.Default, "http");
        Assert.Equal(mayStop, Autopilot.MayStop(facts, leaving));
    }
}

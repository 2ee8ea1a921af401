using System.Buffers.Binary;
using System.Text;
using Kapell.Network.Policies;
using Kapell.Network.Proxy;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>Tests the detection of changes to the kernel's nftables rules, and kernels that refuse some rules.</summary>
public sealed class RulesetTests
{
    private readonly FakeRuleset _kernel = new();

    private static CancellationToken Stop => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData(PolicyRules.TrustOpen, true, PolicyRules.JudgeOpen)]
    [InlineData(PolicyRules.JudgeOpen, true, PolicyRules.JudgeOpen)]
    [InlineData(PolicyRules.JudgeOpen, false, PolicyRules.TrustOpen)]
    public async Task Saved_policies_judge_the_connections_that_pods_have_opened_without_them(string saved, bool hasPods, string restored)
    {
        static string Script(string rule) => $"table ip guard {{\nchain forward {{\n{rule}\n}}\n}}\n";
        SavedPolicies policies = new(Path.GetTempFileName(), "guard");
        policies.Save(Script(saved));

        await policies.RestoreAsync(_kernel, hasPods, Stop);
        _kernel.Tables["ip guard"] = Script(restored);
        await policies.RestoreAsync(_kernel, hasPods, Stop);
        policies.Save(null);

        Assert.Equal([Script(restored)], _kernel.Applied);
    }

    [Fact]
    public async Task A_kernel_without_fib_for_IPv6_gets_no_rules_for_IPv6()
    {
        const string Chain = "type nat hook prerouting priority -100; fib daddr type local accept;";
        Assert.Equal([IpFamily.V4, IpFamily.V6], await IpFamily.UsableAsync(_kernel, hasIpv6: true, Chain, Stop));
        _kernel.Refuses = "fib";
        NftScript script = new(new ProxyOptions { NodeName = "a" }) { Families = await IpFamily.UsableAsync(_kernel, hasIpv6: true, Chain,
            Stop) };
        RuleTable table = new();
        table.Replace(new("default", "both"), new ServicePart(
            [new Element(new ElementKey(IpFamily.V4, "closed_ips", "10.96.0.1 . tcp . 80"), "drop"),
                new Element(new ElementKey(IpFamily.V6, "closed_ips", "fd00::1 . tcp . 80"), "drop")],
            [new OwnChain(IpFamily.V6, "sticky", [], ["drop"])]), new RuleChanges());
        string written = script.Everything(table);
        Assert.Contains("10.96.0.1", written, StringComparison.Ordinal);
        Assert.DoesNotContain("ip6", written, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_table_that_is_gone_or_changed_is_found()
    {
        TableCheck check = new(_kernel);
        Assert.False(await check.IsDamagedAsync(Stop)); // nothing was written yet
        _kernel.Tables["ip a"] = "rules";
        check.Written([("ip", "a")]);
        Assert.False(await check.IsDamagedAsync(Stop));
        _kernel.Tables["ip a"] = "fewer";
        Assert.True(await check.IsDamagedAsync(Stop));
        _kernel.Tables["ip a"] = "more";
        check.Written([("ip", "a")]); // the proxy's own change
        Assert.False(await check.IsDamagedAsync(Stop));
        _kernel.Tables.Clear();
        Assert.True(await check.IsDamagedAsync(Stop));
    }

    [Fact]
    public void Netlink_notifications_are_parsed()
    {
        const int NewRule = 6, DeleteTable = 2, NewGeneration = 15;
        byte[] heard = [.. Message(NewRule, "filter"), .. Message(DeleteTable, "kapell-1"), .. Message(DeleteTable, "kapell-1"),
            .. Message(NewGeneration, "1")];
        Assert.Equal([new RulesetChange("filter", IsGone: false), new RulesetChange("kapell-1", IsGone: true)], RulesetWatch.Read(heard));
        Assert.Equal([new RulesetChange("filter", IsGone: false)], RulesetWatch.Read(heard.AsSpan(0, 40))); // a truncated message
        Assert.True(new RulesetChange("", IsGone: true).MayHaveRemoved("any"));
        Assert.False(new RulesetChange("kapell-1", IsGone: false).MayHaveRemoved("kapell-1"));
    }

    /// <summary>A message of nf_tables: struct nlmsghdr, struct nfgenmsg, and the table's name as its first attribute.</summary>
    private static byte[] Message(byte type, string table)
    {
        byte[] name = [.. Encoding.ASCII.GetBytes(table), 0];
        int length = 16 + 4 + 4 + name.Length;
        byte[] message = new byte[(length + 3) & ~3];
        BinaryPrimitives.WriteInt32LittleEndian(message, length);
        (message[4], message[5]) = (type, 10);
        BinaryPrimitives.WriteUInt16LittleEndian(message.AsSpan(20), (ushort)(4 + name.Length));
        BinaryPrimitives.WriteUInt16LittleEndian(message.AsSpan(22), 1);
        name.CopyTo(message, 24);
        return message;
    }

    private sealed class FakeRuleset : IRuleset
    {
        public string Refuses { get; set; } = "nothing";

        public Dictionary<string, string> Tables { get; } = [];

        public List<string> Applied { get; } = [];

        public Task ApplyAsync(string commands, CancellationToken cancellation)
        {
            Applied.Add(commands);
            return Task.CompletedTask;
        }

        public Task<bool> IsAcceptedAsync(string commands, CancellationToken cancellation) =>
            Task.FromResult(!commands.Contains(Refuses, StringComparison.Ordinal));

        public Task<string> ReadAsync(string family, string table, CancellationToken cancellation) =>
            Task.FromResult(Tables.GetValueOrDefault($"{family} {table}", ""));

        public Task OpenLoopbackAsync(string podInterface, CancellationToken cancellation) => Task.CompletedTask;

        public Task ForgetUdpAsync(string address, int port, CancellationToken cancellation) => Task.CompletedTask;

        public Task ForgetMidstreamTcpAsync(Func<System.Net.IPAddress, bool> isOwn, CancellationToken cancellation) => Task.CompletedTask;

        public Task ForgetUnansweredUdpAsync(System.Net.IPNetwork sources, CancellationToken cancellation) => Task.CompletedTask;

        public Task<IReadOnlySet<(string Address, int Port)>> ListUdpAsync(
            IEnumerable<IpFamily> families, CancellationToken cancellation) => throw new NotSupportedException();
    }
}

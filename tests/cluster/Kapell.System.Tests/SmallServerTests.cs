using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>Runs <c>kapell up</c> in a memory cgroup that is half the size of its Secrets.</summary>
[Trait(Suite.Name, Suite.Soak)]
[Collection(Lanes.Alone)]
public sealed class SmallServerTests
{
    private const int Count = 1500, ValueBytes = 500_000;

    [Fact(Explicit = true)]
    public async Task A_server_in_512_MiB_takes_a_gigabyte_of_Secrets_and_serves_them_after_a_kill()
    {
        using TestFolder folder = new();
        using MemoryGroup group = new(512 << 20);
        string[] flags = ["up", "--config=", "--offline", "--install=false", "--node=simulated", "--data-dir", folder.PathOf("data"),
            .. ((string[])["etcd", "etcd-peer", "secure", "kubelet"]).Select(static name => $"--{name}-port={Ports.Next()}")];
        await using (TestProcess first = group.Start(Programs.Kapell, flags))
        {
            using KubeClient writer = await ConnectAsync(first, folder);
            for (int i = 0; i < Count; i++)
            {
                JsonObject secret = new()
                {
                    ["metadata"] = new JsonObject { ["name"] = $"{i}" },
                    ["data"] = new JsonObject { ["release"] = ValueOf(i) },
                };
                await writer.CreateAsync(Resources.Secrets, "default", secret, CancellationToken.None);
            }
        }

        await using TestProcess again = group.Start(Programs.Kapell, flags);
        using KubeClient reader = await ConnectAsync(again, folder);
        int right = 0;
        ListOptions page = new() { Limit = 500 };
        do
        {
            KubeList list = await reader.ListPageAsync(Resources.Secrets, "default", page, secret =>
            {
                right += secret.Root.Get("data").Text("release") == ValueOf(int.Parse(secret.Name)) ? 1 : 0;
                return null;
            }, CancellationToken.None);
            page = page with { Continue = list.Continue };
        }
        while (page.Continue.Length > 0);

        Assert.Equal(Count, right);
    }

    private static string ValueOf(int number)
    {
        byte[] value = new byte[ValueBytes];
        new Random(number).NextBytes(value);
        return Convert.ToBase64String(value);
    }

    private static async Task<KubeClient> ConnectAsync(TestProcess server, TestFolder folder)
    {
        await server.UntilAsync(() => Task.FromResult(server.Output.Contains("ready in", StringComparison.Ordinal)));
        RestConfig config = Kubeconfig.LoadRestConfig(folder.PathOf("data/kubeconfig")) with { Timeout = Wait.Deadline };
        return new KubeClient(config, TimeProvider.System);
    }
}

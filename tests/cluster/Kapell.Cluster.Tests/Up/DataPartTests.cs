using System.Net;
using System.Reflection;
using Kapell.Cli.Up;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Saves and restores what a data folder has beside its store, keys and volumes.</summary>
public sealed class DataPartTests : IAsyncLifetime
{
    private const string Token = "7f1c2f0e-5b0a-4c53-9a57-0d6c1f3b8e21";
    private const string Acls = $$"""acl { enabled = true, default_policy = "deny", tokens { initial_management = "{{Token}}" } }""";
    private const int MiB = 1 << 20;
    private readonly LoopbackServer _server = new();
    private readonly TestFolder _folder = new();

    private static CancellationToken None => TestContext.Current.CancellationToken;

    private ClusterLayout Layout => _server.Layout;

    private string Backup => _folder.PathOf("cluster.backup");

    public async ValueTask InitializeAsync() => await _server.StartAsync();

    public async ValueTask DisposeAsync()
    {
        await _server.DisposeAsync();
        _folder.Dispose();
    }

    [Fact]
    public void Each_folder_of_the_layout_and_of_a_running_server_is_listed()
    {
        Assert.Empty(DataPart.UnknownIn(Layout));
        ClusterLayout all = new(_folder.Path);
        foreach (PropertyInfo property in typeof(ClusterLayout).GetProperties().Where(static p => p.PropertyType == typeof(string)))
        {
            bool isFile = property.Name.EndsWith("File", StringComparison.Ordinal) || property.Name == nameof(all.Kubeconfig);
            if (!isFile && property.GetValue(all) is string path && path.StartsWith(all.DataDir, StringComparison.Ordinal))
            {
                Directory.CreateDirectory(path);
            }
        }

        _folder.Write("new/file", "");
        Assert.Equal(["new"], DataPart.UnknownIn(all));
    }

    [Fact]
    public async Task Consul_comes_back_with_its_keys_services_and_ACLs_and_never_without_those()
    {
        Write(Layout, "conf/consul.d/acl.hcl", Acls);
        await using (ConsulAgent original = new(Layout))
        {
            await original.PutAsync("kv/city", "Ghent");
            await original.PutAsync("agent/service/register", """{"Name":"web"}""");
            Assert.Empty((await SaveAsync(Backup)).LeftOut);
        }

        ClusterLayout next = new(_folder.PathOf(new string('x', 120))); // longer than a socket's address
        Write(next, "consul/earlier", "data");
        Restore(next);
        Assert.True(File.Exists(Path.Combine(Assert.Single(Directory.GetDirectories(next.DataDir, "consul.replaced-*")), "earlier")));
        foreach (string weaker in (string[])["enabled = false", "default_policy = \"allow\""])
        {
            await using ConsulAgent refused = new(next, $"-hcl=acl {{ {weaker} }}");
            Assert.Contains("the settings give more access", await refused.EndAsync());
        }

        await using ConsulAgent restored = new(next);
        Assert.Equal("Ghent", await restored.GetAsync("kv/city?raw"));
        Assert.Contains("web", await restored.GetAsync("agent/services"));
        Assert.Equal(HttpStatusCode.Forbidden, await restored.AnonymousStatusAsync("kv/city"));
        await Wait.UntilAsync(() => !File.Exists(Path.Combine(next.Consul, "saved-state")));
    }

    [Fact]
    public async Task A_restored_server_founds_or_joins_a_data_centre_and_a_copy_stays_apart()
    {
        ClusterLayout copy = new(_folder.PathOf("copy")), next = new(_folder.PathOf("next"));
        await using (ConsulAgent original = new(Layout))
        {
            await original.PutAsync("kv/city", "Ghent");
            Write(Layout, "conf/consul.d/peers.hcl", $"bootstrap_expect = 3, retry_join = [\"127.0.0.1:{original.AgentPort}\"]");
            await SaveAsync(Backup);
            await original.PutAsync("kv/city", "Bruges");

            Restore(copy, isCopy: true);
            await using ConsulAgent apart = new(copy, "-node=copy");
            Assert.Equal("Ghent", await apart.GetAsync("kv/city?raw"));
            Assert.DoesNotContain("original", await apart.GetAsync("catalog/nodes"));
            Assert.DoesNotContain("copy", await original.GetAsync("agent/members"));

            Restore(next);
            await using ConsulAgent joined = new(next, "-node=next");
            Assert.Equal("Bruges", await joined.GetAsync("kv/city?raw"));
        }

        Restore(next);
        await using ConsulAgent alone = new(next);
        Assert.Equal("Ghent", await alone.GetAsync("kv/city?raw"));
    }

    [Fact]
    public async Task A_backup_names_a_Consul_without_a_leader_and_the_last_one_with_its_state_stays()
    {
        string earlier = PeriodicFile(hoursAgo: 6), later = PeriodicFile(hoursAgo: 0);
        await using (ConsulAgent original = new(Layout))
        {
            await original.PutAsync("kv/city", "Ghent");
            await SaveAsync(earlier);
            await SaveAsync(Backup);
        }

        Assert.Contains("lacks Consul's state: its server does not run", (await SaveAsync(later)).LeftOut);
        Assert.Contains("is not replaced", (await Assert.ThrowsAsync<UpException>(() => SaveAsync(Backup))).Message);
        PrivateFile.WritePublic(Layout.PhraseShownFile, []);
        Assert.Equal([earlier], new LastCopies(Layout, TimeProvider.System).Find());

        Directory.Delete(Layout.Consul, recursive: true);
        await using ConsulAgent waiting = new(Layout, "-bootstrap-expect=3");
        await waiting.GetAsync("agent/services");
        Assert.Contains("lacks Consul's state: its server has no leader", (await SaveAsync(later)).LeftOut);
    }

    [Fact]
    public async Task Damaged_settings_close_Consul_and_cost_no_other_part()
    {
        Write(Layout, "conf/consul.d/acl.hcl", Acls);
        Write(Layout, "own-images/registry/repositories/app/tags/1", "digest");
        await SaveAsync(Backup);
        byte[] content = await File.ReadAllBytesAsync(Backup, None);
        content[ClusterBackup.ReadTable(Backup, BackupPhrase.Ensure(Layout), TimeProvider.System).Table[0].Offset + 100] ^= 1;
        await File.WriteAllBytesAsync(Backup, content, None);

        ClusterLayout next = new(_folder.PathOf("next"));
        Assert.True(Restore(next).HasFault);
        Assert.Contains("deny", await File.ReadAllTextAsync(Assert.Single(Directory.GetFiles(next.ConfFile("consul.d"))), None));
        Assert.True(File.Exists(Path.Combine(next.OwnImages, "registry/repositories/app/tags/1")));
    }

    [Fact]
    public async Task A_servers_backups_share_the_pushed_images_and_a_whole_restore_brings_them_back()
    {
        const string Blob = "own-images/registry/blobs/layer";
        byte[] random = new byte[4 * MiB];
        new Random(1).NextBytes(random);
        string layer = Convert.ToBase64String(random);
        Write(Layout, Blob, layer);
        Assert.Empty((await SaveAsync(Backup)).Parts);

        Write(Layout, "own-images/registry/repositories/app/tags/1", "digest");
        await _server.Keeper(TimeProvider.System).CatchUpAsync(None);
        await SaveAsync(PeriodicFile(hoursAgo: 6));
        FileInfo[] files = new DirectoryInfo(Layout.Backups).GetFiles("*", SearchOption.AllDirectories);
        Assert.InRange(files.Sum(static file => file.Length), 4 * MiB, 7 * MiB);
        Assert.False(VolumeRepository.HasVolumes(Layout, TimeProvider.System));

        ClusterLayout copy = new(_folder.PathOf("copy"));
        string[] args = [Layout.Backups, "--at=now", "--copy", "--node-name=one", "--node-ip=127.0.0.1", "--data-dir", copy.DataDir];
        static BackupCopier Hosted(bool isDry) => Cli.Hosted.HostedRestore.Copier(isDry, BackupSource.OpenBucket, TimeProvider.System);
        using StringReader phrase = new(BackupPhrase.Ensure(Layout));
        Assert.Equal(0, await RestoreCommand.RunAsync(args, Hosted, TimeProvider.System, TextWriter.Null, phrase));
        Assert.Equal(layer, await File.ReadAllTextAsync(Path.Combine(copy.DataDir, Blob), None));
        Assert.Empty(DataPart.UnknownIn(copy));

        // A backup that was copied without its repository restores all else.
        File.Copy(BackupKeeper.List(Layout)[0].FullName, Backup, overwrite: true);
        Assert.False(Restore(new ClusterLayout(_folder.PathOf("next"))).HasFault);
    }

    private static void Write(ClusterLayout layout, string name, string text)
    {
        string file = Path.Combine(layout.DataDir, name);
        Directory.CreateDirectory(Path.GetDirectoryName(file)!);
        File.WriteAllText(file, text);
    }

    private string PeriodicFile(int hoursAgo) =>
        Path.Combine(Directory.CreateDirectory(Layout.Backups).FullName, ClusterBackup.NameAt(DateTimeOffset.UtcNow.AddHours(-hoursAgo)));

    private Task<BackupFacts> SaveAsync(string file) =>
        new ClusterBackup(Layout, TimeProvider.System) { Parts = DataPart.InBackups, SharesVolumes = file != Backup }
            .SaveAsync(file, _server.Options.EtcdPort, withVolumes: false, None);

    private PartRestore Restore(ClusterLayout target, bool isCopy = false)
    {
        Directory.CreateDirectory(target.DataDir);
        PartRestore parts = new(target, Backup, BackupPhrase.Ensure(Layout), TimeProvider.System, static _ => { }) { IsCopy = isCopy };
        parts.Restore();
        return parts;
    }

    /// <summary>The Consul server of a data folder, on free ports.</summary>
    private sealed class ConsulAgent : IAsyncDisposable
    {
        private readonly CancellationTokenSource _stopping = new();
        private readonly StringWriter _said = new();
        private readonly HttpClient _http;
        private readonly Task<int> _running;

        public ConsulAgent(ClusterLayout layout, params string[] flags)
        {
            int port = Ports.Next();
            _http = new HttpClient { BaseAddress = new Uri($"http://127.0.0.1:{port}/v1/") };
            string[] args = ["agent", "-server", "-bootstrap", "-node=original", "-bind=127.0.0.1", $"-data-dir={layout.Consul}",
                $"-config-dir={Directory.CreateDirectory(layout.ConfFile("consul.d"))}", $"-http-port={port}", "-dns-port=-1",
                $"-server-port={Ports.Next()}", $"-serf-lan-port={AgentPort}", "-serf-wan-port=-1", .. flags];
            _running = Components.Consul(awaitsPeers: false, rivalSeen: null, quorumSeen: null)(
                args, TimeProvider.System, 1, NullLoggerFactory.Instance, _said, _stopping.Token);
        }

        public int AgentPort { get; } = Ports.Next();

        public Task<string> GetAsync(string path) => CallAsync(HttpMethod.Get, path, "");

        public Task<string> PutAsync(string path, string body) => CallAsync(HttpMethod.Put, path, body);

        public async Task<HttpStatusCode> AnonymousStatusAsync(string path)
        {
            using HttpResponseMessage answer = await _http.GetAsync(new Uri(path, UriKind.Relative), None);
            return answer.StatusCode;
        }

        /// <returns>The last words of a server that has failed.</returns>
        public async Task<string> EndAsync()
        {
            Assert.NotEqual(0, await _running.WaitAsync(Wait.Deadline, None));
            return _said.ToString();
        }

        public async ValueTask DisposeAsync()
        {
            await _stopping.CancelAsync();
            await _running;
            _stopping.Dispose();
            _http.Dispose();
            await _said.DisposeAsync();
        }

        /// <summary>Waits for the port and a leader. The first answer after that counts.</summary>
        private async Task<string> CallAsync(HttpMethod method, string path, string body)
        {
            async Task<string?> TryAsync()
            {
                Assert.False(_running.IsCompleted, _said.ToString());
                using HttpRequestMessage request = new(method, path) { Content = new StringContent(body) };
                request.Headers.Add("X-Consul-Token", Token);
                try
                {
                    using HttpResponseMessage answer = await _http.SendAsync(request, None);
                    string text = await answer.Content.ReadAsStringAsync(None);
                    Assert.False(answer.StatusCode is HttpStatusCode.NotFound or HttpStatusCode.Forbidden, $"{answer.StatusCode}: {text}");
                    return answer.IsSuccessStatusCode ? text : null;
                }
                catch (HttpRequestException)
                {
                    return null;
                }
            }

            return (await Wait.ForAsync(TryAsync, static text => text is not null))!;
        }
    }
}

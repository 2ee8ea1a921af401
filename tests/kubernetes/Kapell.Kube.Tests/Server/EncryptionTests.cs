using System.Text;
using Kapell.ApiServer.Storage.Encryption;
using Kapell.Etcd.Client;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests encryption at rest by inspecting the stored values.</summary>
public sealed class EncryptionTests : IDisposable
{
    private const string Secrets = "/api/v1/namespaces/default/secrets";
    private const string One = "{aesgcm: {keys: [{name: one, secret: MTIzNDU2Nzg5MDEyMzQ1Ng==}]}}";
    private const string Two = "{aescbc: {keys: [{name: two, secret: MTIzNDU2Nzg5MDEyMzQ1NjEyMzQ1Njc4OTAxMjM0NTY=}]}}";
    private const string Clear = "{identity: {}}";
    private readonly string _file = Path.GetTempFileName();

    public void Dispose() => File.Delete(_file);

    [Fact]
    public async Task Keys_are_rotated_without_losing_a_secret()
    {
        MemoryEtcd store = new();
        await using (TestServer server = await StartAsync(store, Clear))
        {
            (await server.Post(Secrets, """{"metadata":{"name":"old"},"data":{"k":"aGlkZGVu"}}""")).Is(201);
            Assert.Contains("aGlkZGVu", Stored(store, "old"), StringComparison.Ordinal);
        }

        await using (TestServer server = await StartAsync(store, One, Clear))
        {
            (await server.Post(Secrets, """{"metadata":{"name":"new"},"data":{"k":"aGlkZGVu"}}""")).Is(201);
            Assert.StartsWith("k8s:enc:aesgcm:v1:one:", Stored(store, "new"), StringComparison.Ordinal);
            Assert.DoesNotContain("aGlkZGVu", Stored(store, "new"), StringComparison.Ordinal);
            Assert.Contains("aGlkZGVu", Stored(store, "old"), StringComparison.Ordinal);
            Assert.Equal(2, (await server.Get(Secrets)).Is(200).Json["items"]!.AsArray().Count);
        }

        await using (TestServer server = await StartAsync(store, Two, One, Clear))
        {
            // The documented way to re-encrypt with the new key: write each object back unchanged.
            foreach (string name in (string[])["old", "new"])
            {
                string same = (await server.Get($"{Secrets}/{name}")).Is(200).Text;
                (await server.Send("PUT", $"{Secrets}/{name}", same)).Is(200);
                Assert.StartsWith("k8s:enc:aescbc:v1:two:", Stored(store, name), StringComparison.Ordinal);
                string version = (await server.Get($"{Secrets}/{name}")).Is(200).Json["metadata"]!["resourceVersion"]!.GetValue<string>();
                (await server.Send("PUT", $"{Secrets}/{name}",
                    same.Replace("\"resourceVersion\":", "\"x\":", StringComparison.Ordinal))).Is(200);
                // A second unchanged write is a no-op.
                Assert.Equal(version, (await server.Get($"{Secrets}/{name}")).Json["metadata"]!["resourceVersion"]!.GetValue<string>());
            }
        }

        await using (TestServer server = await StartAsync(store, Two))
        {
            Assert.Equal("aGlkZGVu", (await server.Get($"{Secrets}/old")).Is(200).Json["data"]!["k"]!.GetValue<string>());
        }

        await using (TestServer server = await StartAsync(store, One))
        {
            Assert.Contains("encrypted with the key \"two\"", (await server.Get($"{Secrets}/old")).Is(500).Message,
                StringComparison.Ordinal);
            (await server.Get("/api/v1/namespaces")).Is(200);
        }
    }

    [Fact]
    public async Task A_KMS_plugin_encrypts_new_data_and_data_of_other_providers_stays_readable()
    {
        string socket = Path.Combine(Path.GetTempPath(), $"kapell-kms-{Environment.ProcessId}.sock");
        string kms = $"{{kms: {{apiVersion: v2, name: vault, endpoint: 'unix://{socket}', timeout: 2s}}}}";
        MemoryEtcd store = new();
        await using (TestServer server = await StartAsync(store, One))
        {
            (await server.Post(Secrets, """{"metadata":{"name":"old"},"data":{"k":"aGlkZGVu"}}""")).Is(201);
        }

        await using TestKms plugin = await TestKms.StartAsync(socket);
        await using (TestServer server = await StartAsync(store, kms, One))
        {
            (await server.Post(Secrets, """{"metadata":{"name":"new"},"data":{"k":"aGlkZGVu"}}""")).Is(201);
            Assert.StartsWith("k8s:enc:kms:v2:vault:", Stored(store, "new"), StringComparison.Ordinal);
            Assert.DoesNotContain("aGlkZGVu", Stored(store, "new"), StringComparison.Ordinal);
            Assert.Equal(2, (await server.Get(Secrets)).Is(200).Json["items"]!.AsArray().Count);
            Assert.Contains("[+]kms-providers ok", (await server.Get("/livez?verbose")).Is(200).Text, StringComparison.Ordinal);
            Assert.Equal(0, plugin.Decrypted); // the server has cached the key that it generated

            // After the plugin rotates its key, the next write re-encrypts an otherwise unchanged object.
            plugin.Key = 2;
            server.Time.Advance(TimeSpan.FromSeconds(61));
            await server.Until(() => server.Post(Secrets, """{"metadata":{"generateName":"next-"}}"""), a => Task.FromResult(
                Stored(store, a.Is(201).Json["metadata"]!["name"]!.GetValue<string>()).Contains("key-2", StringComparison.Ordinal)));
            (await server.Send("PUT", $"{Secrets}/new", (await server.Get($"{Secrets}/new")).Is(200).Text)).Is(200);
            Assert.Contains("key-2", Stored(store, "new"), StringComparison.Ordinal);

            plugin.Health = "the vault is closed";
            server.Time.Advance(TimeSpan.FromSeconds(61));
            await server.Until(() => server.Get("/readyz/kms-providers"),
                static a => Task.FromResult(
                    a.Text.Contains("vault: got unexpected healthz status: the vault is closed", StringComparison.Ordinal)));
            (await server.Post(Secrets, """{"metadata":{"name":"soon"}}""")).Is(201);
            server.Time.Advance(TimeSpan.FromMinutes(3));
            Assert.Contains("the vault is closed", (await server.Post(Secrets, """{"metadata":{"name":"late"}}""")).Is(500).Message,
                StringComparison.Ordinal);
            (await server.Post("/api/v1/namespaces/default/configmaps", """{"metadata":{"name":"free"}}""")).Is(201);
        }

        plugin.Health = "ok";
        await using (TestServer server = await StartAsync(store, Clear, kms, One))
        {
            foreach (string name in (string[])["old", "new"])
            {
                Assert.Equal("aGlkZGVu", (await server.Get($"{Secrets}/{name}")).Is(200).Json["data"]!["k"]!.GetValue<string>());
            }

            Assert.InRange(plugin.Decrypted, 1, 4);
        }
    }

    [Theory]
    [InlineData("{name: a, endpoint: 'unix:///s'}", "providers[0].kms.apiVersion: must be v2")]
    [InlineData("{apiVersion: v2, name: 'a:b', endpoint: 'unix:///s'}", "providers[0].kms.name")]
    [InlineData("{apiVersion: v2, name: a, endpoint: 'tcp://s'}", "providers[0].kms.endpoint: \"tcp://s\" must be unix:///PATH")]
    [InlineData("{apiVersion: v2, name: a, endpoint: 'unix:///s', timeout: soon}", "providers[0].kms.timeout")]
    [InlineData("{apiVersion: v2, name: a, endpoint: 'unix:///s', cachesize: 5}", "providers[0].kms.cachesize")]
    public void A_wrong_plugin_is_refused_with_the_field(string plugin, string why) => Assert.Contains(
        why, Assert.Throws<FormatException>(
            () => EncryptionRules.Parse("f", Encoding.UTF8.GetBytes(Config("secrets", $"{{kms: {plugin}}}")), Connect)).Message,
            StringComparison.Ordinal);

    [Theory]
    [InlineData("kind: Pod", "kind")]
    [InlineData("resources: []", "kind")]
    [InlineData("{kind: EncryptionConfiguration, apiVersion: apiserver.config.k8s.io/v1}", "resources")]
    [InlineData("{kind: EncryptionConfiguration, apiVersion: apiserver.config.k8s.io/v1, resources: [{resources: [secrets], providers: "
        + "[{secretbox: {}}]}]}", "providers[0].secretbox")]
    [InlineData("{kind: EncryptionConfiguration, apiVersion: apiserver.config.k8s.io/v1, resources: [{resources: [secrets], providers: "
        + "[{aesgcm: {keys: [{name: a, secret: YQ==}]}}]}]}", "keys")]
    public void A_wrong_file_is_refused_with_the_field(string text, string field) =>
        Assert.Contains(field, Assert.Throws<FormatException>(
            () => EncryptionRules.Parse("f", Encoding.UTF8.GetBytes(text), Connect)).Message, StringComparison.Ordinal);

    [Fact]
    public void A_rule_may_name_groups_and_everything()
    {
        EncryptionRules rules = EncryptionRules.Parse("f",
            Encoding.UTF8.GetBytes(Config("configmaps, '*.apps'", One) + $"- resources: ['*.*']\n  providers: [{Two}]\n"), Connect);
        Assert.Equal("one one two two",
            string.Join(' ', new[] { ("", "configmaps"), ("apps", "deployments"), ("", "secrets"), ("example.com", "things") }
            .Select(r => rules.For(r.Item1, r.Item2)[0].Prefix.Split(':')[4])));
    }

    private static IEncryptionProvider Connect(KmsSettings settings) => throw new InvalidOperationException(settings.Name);

    private static string Stored(MemoryEtcd store, string name) => Encoding.Latin1.GetString(
        store.RangeAsync(new EtcdRange(Encoding.UTF8.GetBytes("/registry/secrets/default/" + name)), default).Result.Entries[0].Value.Span);

    private static string Config(string resources, params string[] providers) =>
        $"kind: EncryptionConfiguration\napiVersion: apiserver.config.k8s.io/v1\nresources:\n- resources: [{resources}]\n  providers: "
            + $"[{string.Join(", ", providers)}]\n";

    private Task<TestServer> StartAsync(MemoryEtcd store, params string[] providers)
    {
        File.WriteAllText(_file, Config("secrets", providers));
        return TestServer.StartAsync(o => o with { EncryptionProviderConfig = _file }, store);
    }
}

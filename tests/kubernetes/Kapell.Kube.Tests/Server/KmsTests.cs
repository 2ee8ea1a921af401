using System.Security.Cryptography;
using System.Text;
using Google.Protobuf;
using Kapell.ApiServer.Storage.Encryption;
using Kapell.ApiServer.Storage.Encryption.Kms;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests how long the server keeps using a KMS plugin's key, and its errors when the plugin is unhealthy.</summary>
public sealed class KmsTests : IDisposable
{
    private const string Trouble = "the KMS provider vault has not provided the encryption key";
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-kms");
    private readonly FakeTimeProvider _time = new();
    private readonly LogLines _log = new();

    private string Socket => Path.Combine(_folder.FullName, "socket");

    public void Dispose()
    {
        _log.Dispose();
        _folder.Delete(recursive: true);
    }

    [Fact]
    public async Task A_key_is_used_for_three_minutes_after_the_plugin_was_last_healthy()
    {
        await using TestKms plugin = await TestKms.StartAsync(Socket);
        KmsProvider seal = NewSeal();
        Assert.Equal(Trouble + ": its status has not been checked yet", Refusal(() => Close(seal)));
        await seal.PrepareToCloseAsync(CancellationToken.None);
        byte[] first = Close(seal);
        Assert.Equal((null, false), (seal.Fault, seal.IsStale(first)));

        (plugin.Health, plugin.Key) = ("closed", 2);
        await PassAsync(seal, 179);
        Assert.Equal("secret", Open(seal, Close(seal)));
        await PassAsync(seal, 1);
        Assert.Equal(Trouble + ": got unexpected healthz status: closed", Refusal(() => Close(seal)));
        await PassAsync(seal, 1);
        Assert.Equal("the KMS provider vault is unhealthy: got unexpected healthz status: closed", Assert.Single(_log.Lines));

        plugin.Health = "ok";
        await PassAsync(seal, 0); // the plugin is polled once a second
        Assert.NotNull(seal.Fault);
        await PassAsync(seal, 1);
        byte[] second = Close(seal);
        Assert.Equal((null, true, false), (seal.Fault, seal.IsStale(first), seal.IsStale(second)));
        await PassAsync(seal, 180);
        Assert.Equal(EncryptedObject.Parser.ParseFrom(second).EncryptedDekSource, Parsed(seal).EncryptedDekSource);
    }

    [Fact]
    public async Task Another_server_asks_the_plugin_once_for_each_seed()
    {
        await using TestKms plugin = await TestKms.StartAsync(Socket);
        KmsProvider writer = NewSeal(), reader = NewSeal();
        await writer.PrepareToCloseAsync(CancellationToken.None);
        foreach (byte[] value in (byte[][])[Close(writer), Close(writer)])
        {
            await reader.PrepareToOpenAsync(value, isPatient: false, CancellationToken.None);
            Assert.Equal(("secret", 1), (Open(reader, value), plugin.Decrypted));
        }

        EncryptedObject shortened = Parsed(writer), unknown = Parsed(writer), annotated = Parsed(writer);
        Assert.Equal(("key-1", 1, 32), (unknown.KeyId, unknown.EncryptedDekSourceType, unknown.EncryptedDekSource.Length));
        shortened.EncryptedData = ByteString.CopyFrom(new byte[32]);
        Assert.Equal("the stored data was shorter than the required size", Refusal(() => Open(reader, shortened.ToByteArray())));
        annotated.Annotations["number.example.com"] = ByteString.CopyFrom(7);
        Assert.Equal(Trouble, Refusal(() => Open(writer, annotated.ToByteArray())));
        await reader.PrepareToOpenAsync(new byte[] { 0xff }, isPatient: true, CancellationToken.None);
        Assert.StartsWith("it is damaged: ", Refusal(() => Open(reader, [0xff])), StringComparison.Ordinal);

        unknown.KeyId = "lost";
        await reader.PrepareToOpenAsync(unknown.ToByteArray(), isPatient: false, CancellationToken.None);
        Assert.Equal((Trouble, 2), (Refusal(() => Open(reader, unknown.ToByteArray())), plugin.Decrypted));
        Assert.StartsWith($"an encrypted object cannot be read: the KMS provider vault (unix://{Socket}) did not decrypt: ",
            Assert.Single(_log.Lines), StringComparison.Ordinal);
    }

    private static byte[] Close(KmsProvider seal) => seal.Close("secret"u8, "key"u8);

    private static string Open(KmsProvider seal, byte[] value) => Encoding.UTF8.GetString(seal.Open(value, "key"u8));

    private static EncryptedObject Parsed(KmsProvider seal) => EncryptedObject.Parser.ParseFrom(Close(seal));

    private static string Refusal(Func<object> use) => Assert.Throws<CryptographicException>(use).Message;

    private KmsProvider NewSeal() => new(new KmsSettings("vault", "unix://" + Socket, TimeSpan.FromSeconds(3)), _time, _log);

    private ValueTask PassAsync(KmsProvider seal, int seconds)
    {
        _time.Advance(TimeSpan.FromSeconds(seconds));
        return seal.PrepareToCloseAsync(CancellationToken.None);
    }
}

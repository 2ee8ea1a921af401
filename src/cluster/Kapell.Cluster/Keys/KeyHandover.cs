using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Lifecycle;

namespace Kapell.Cluster.Keys;

/// <summary>Passes a rotation's new keys from server to server through the store, encrypted to a key of the server that asks.</summary>
internal sealed class KeyHandover(ClusterLayout layout, NextKeys keys, bool durable)
{
    private string AskingKey => layout.PkiFile("next.key");

    public WriteNotes Ask(AskForKeys step, string server)
    {
        using ECDiffieHellman own = ECDiffieHellman.Create(ECCurve.NamedCurves.nistP256);
        PrivateFile.Write(AskingKey, Encoding.ASCII.GetBytes(own.ExportPkcs8PrivateKeyPem() + "\n"), durable);
        return new(step.Via, (Notes.KeysAsked + server, $"{step.Id} {Convert.ToBase64String(own.ExportSubjectPublicKeyInfo())}"));
    }

    public WriteNotes Give(GiveKeys step)
    {
        using ECDiffieHellman recipient = ECDiffieHellman.Create();
        recipient.ImportSubjectPublicKeyInfo(GoBase64.Decode(step.PublicKey), out _);
        byte[] box = SealedBox.Seal(keys.ToJson(), recipient.PublicKey, Encoding.ASCII.GetBytes(step.Id));
        return new(step.Via, (Notes.KeysGiven + step.Server, $"{step.Id} {Convert.ToBase64String(box)}"));
    }

    public void Take(TakeKeys step)
    {
        try
        {
            using ECDiffieHellman own = ECDiffieHellman.Create();
            own.ImportFromPem(File.ReadAllText(AskingKey));
            keys.Take(SealedBox.Open(GoBase64.Decode(step.Box), own, Encoding.ASCII.GetBytes(step.Id)));
            File.Delete(AskingKey);
        }
        catch (Exception e) when (e is CryptographicException or FormatException or JsonException or FileNotFoundException)
        {
            // The box is for an earlier key. This server still lacks the keys, so it asks again.
        }
    }
}

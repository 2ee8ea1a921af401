using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Kubelet.Model;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Volumes;

/// <summary>
/// Keeps each pod's last tokens for the API server in its folder, so that the pod starts after a reboot while a dead admission webhook
/// blocks token requests. A file is a nonce, a tag and the token, encrypted with the node's key, which can request the same token.
/// </summary>
/// <param name="node">The kubelet's client certificate. Without one, nothing is saved.</param>
internal sealed class SavedTokens(KubeletOptions options, X509Certificate2? node, ILogger log)
{
    private const int NonceBytes = 12, TagBytes = 16;
    private readonly byte[]? _key = KeyOf(node);

    /// <param name="seconds">The lifetime that the pod asks for.</param>
    public void Save(Pod pod, long seconds, string token)
    {
        if (_key is null)
        {
            return;
        }

        (byte[] nonce, byte[] tag) = (RandomNumberGenerator.GetBytes(NonceBytes), new byte[TagBytes]);
        byte[] text = Encoding.UTF8.GetBytes(token);
        using AesGcm cipher = new(_key, TagBytes);
        cipher.Encrypt(nonce, text, text, tag);
        try
        {
            Directory.CreateDirectory(options.PodDir(pod.Uid));
            UnsyncedFile.Replace(PathOf(pod, seconds), [.. nonce, .. tag, .. text]);
        }
        catch (IOException e)
        {
            Log.TaskFailed(log, $"saving the token of {pod.FullName} for a reboot", e.Message);
        }
    }

    /// <summary>Reads the pod's saved token of this lifetime.</summary>
    /// <returns>Null if there is no file, if a power loss has torn it, or if the node has had another key.</returns>
    public string? Read(Pod pod, long seconds)
    {
        byte[] file = File.Exists(PathOf(pod, seconds)) ? File.ReadAllBytes(PathOf(pod, seconds)) : [];
        if (_key is null || file.Length < NonceBytes + TagBytes)
        {
            return null;
        }

        Span<byte> text = file.AsSpan(NonceBytes + TagBytes);
        using AesGcm cipher = new(_key, TagBytes);
        try
        {
            cipher.Decrypt(file.AsSpan(0, NonceBytes), text, file.AsSpan(NonceBytes, TagBytes), text);
            return Encoding.UTF8.GetString(text);
        }
        catch (AuthenticationTagMismatchException)
        {
            return null;
        }
    }

    private static byte[]? KeyOf(X509Certificate2? node)
    {
        using AsymmetricAlgorithm? key = (AsymmetricAlgorithm?)node?.GetECDsaPrivateKey() ?? node?.GetRSAPrivateKey();
        return key is null ? null : HMACSHA256.HashData(key.ExportPkcs8PrivateKey(), "saved tokens"u8);
    }

    private string PathOf(Pod pod, long seconds) => Path.Combine(options.PodDir(pod.Uid), $"token-{seconds}.encrypted");
}

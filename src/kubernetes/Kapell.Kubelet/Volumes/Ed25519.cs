using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Security.Cryptography;

namespace Kapell.Kubelet.Volumes;

/// <summary>Ed25519 signatures (RFC 8032) through the system's OpenSSL 3, because .NET has no API for them.</summary>
[SupportedOSPlatform("linux")]
internal static partial class Ed25519
{
    public const int KeyBytes = 32;
    private const int SignatureBytes = 64;
    private const int KeyType = 1087; // EVP_PKEY_ED25519
    private const string Library = "libcrypto.so.3";

    /// <exception cref="CryptographicException">OpenSSL 3 is missing or refuses the algorithm, as it may in FIPS mode.</exception>
    public static byte[] PublicKey(byte[] seed) =>
        WithKey(seed, KeyBytes, static (key, result) =>
        {
            nuint length = (nuint)result.Length;
            return GetPublicKey(key, result, ref length) == 1;
        });

    /// <exception cref="CryptographicException">OpenSSL 3 is missing or refuses the algorithm.</exception>
    public static byte[] Sign(byte[] seed, byte[] message) => WithKey(seed, SignatureBytes, (key, result) =>
    {
        nint context = NewContext();
        try
        {
            nuint length = (nuint)result.Length;
            return context != 0 && BeginSigning(context, 0, 0, 0, key) == 1
                && SignMessage(context, result, ref length, message, (nuint)message.Length) == 1;
        }
        finally
        {
            FreeContext(context);
        }
    });

    private static byte[] WithKey(byte[] seed, int resultBytes, Func<nint, byte[], bool> fill)
    {
        nint key;
        try
        {
            key = NewKey(KeyType, 0, seed, (nuint)seed.Length);
        }
        catch (DllNotFoundException e)
        {
            throw new CryptographicException($"ED25519 keys need OpenSSL 3 ({Library}) on the node; choose another keyType", e);
        }

        try
        {
            byte[] result = new byte[resultBytes];
            return key != 0 && fill(key, result) ? result
                : throw new CryptographicException("the node's OpenSSL refuses ED25519 keys; choose another keyType");
        }
        finally
        {
            FreeKey(key);
        }
    }

    [LibraryImport(Library, EntryPoint = "EVP_PKEY_new_raw_private_key")]
    private static partial nint NewKey(int type, nint engine, [In] byte[] seed, nuint length);

    [LibraryImport(Library, EntryPoint = "EVP_PKEY_get_raw_public_key")]
    private static partial int GetPublicKey(nint key, [Out] byte[] result, ref nuint length);

    [LibraryImport(Library, EntryPoint = "EVP_PKEY_free")]
    private static partial void FreeKey(nint key);

    [LibraryImport(Library, EntryPoint = "EVP_MD_CTX_new")]
    private static partial nint NewContext();

    [LibraryImport(Library, EntryPoint = "EVP_MD_CTX_free")]
    private static partial void FreeContext(nint context);

    [LibraryImport(Library, EntryPoint = "EVP_DigestSignInit")]
    private static partial int BeginSigning(nint context, nint keyContext, nint digest, nint engine, nint key);

    [LibraryImport(Library, EntryPoint = "EVP_DigestSign")]
    private static partial int SignMessage(nint context, [Out] byte[] result, ref nuint length, [In] byte[] message, nuint messageLength);
}

using System.Text;
using Grpc.Core;

namespace Kapell.Etcd.Server.Authentication;

/// <summary>
/// Hashes and verifies passwords with bcrypt, as etcd does. Runs on the thread pool, because each takes tens of milliseconds.
/// </summary>
internal static class Passwords
{
    // golang.org/x/crypto/bcrypt refuses longer passwords instead of truncating them.
    private const int BytesMax = 72;

    public static Task<string> HashAsync(string password, int cost, CancellationToken cancellation)
    {
        if (Encoding.UTF8.GetByteCount(password) > BytesMax)
        {
            throw new RpcException(new Status(StatusCode.Unknown, "bcrypt: password length exceeds 72 bytes"));
        }

        return Task.Run(
            () => Convert.ToBase64String(Encoding.ASCII.GetBytes(BCrypt.Net.BCrypt.HashPassword(password, cost))), cancellation);
    }

    /// <summary>
    /// Verifies a password. An empty or non-bcrypt hash never matches, so an imported user without a password cannot log in.
    /// </summary>
    public static Task<bool> MatchesAsync(string password, byte[] hash, CancellationToken cancellation) => Task.Run(
        () =>
        {
            try
            {
                return hash.Length > 0 && BCrypt.Net.BCrypt.Verify(password, Encoding.ASCII.GetString(hash));
            }
            catch (Exception e) when (e is BCrypt.Net.SaltParseException or ArgumentException or FormatException)
            {
                return false;
            }
        },
        cancellation);
}

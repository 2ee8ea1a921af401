using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Traffic.Steps;

/// <summary>The users of basic authentication with their password hashes, from a Secret.</summary>
internal sealed partial class PasswordFile(Dictionary<string, string> hashes)
{
    private const string Apr1 = "$apr1$", Sha = "{SHA}";

    /// <summary>Reads the lines of htpasswd under one key of a Secret.</summary>
    /// <exception cref="FormatException">There is no user, or a hash of another kind. The message has none of the content.</exception>
    public static PasswordFile OfLines(KubeObject secret, string key)
    {
        string[] lines = TextOf(secret, key).Split('\n', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        return Of([.. lines.Where(static line => line[0] != '#').Select(static line => line.Split(':'))],
            $"the Secret {secret.Name} must have lines of htpasswd under the key {key}");
    }

    /// <summary>Reads a Secret that has each user's hash under that user's name.</summary>
    public static PasswordFile OfMap(KubeObject secret) =>
        Of([.. secret.Root.TextMap("data").Select(static user => new[] { user.Key, Decode(user.Value) })],
            $"the Secret {secret.Name} must have a hash of htpasswd under each user's name");

    /// <summary>Reads a Secret of the type <c>kubernetes.io/basic-auth</c>, which has one password in the clear.</summary>
    public static PasswordFile OfLogin(KubeObject secret)
    {
        byte[] password = GoBase64.Decode(secret.Root.Get("data").Text("password"));
        if (password.Length == 0)
        {
            throw new FormatException($"the Secret {secret.Name} has no password");
        }

        return new PasswordFile(new() { [TextOf(secret, "username")] = ShaOf(password) });
    }

    public string? HashOf(string user) => hashes.GetValueOrDefault(user);

    /// <summary>Checks a password against a hash of <see cref="HashOf"/>. With bcrypt this takes up to a quarter of a second.</summary>
    public static bool Matches(string hash, string password)
    {
        byte[] bytes = Encoding.UTF8.GetBytes(password);
        if (hash.StartsWith("$2", StringComparison.Ordinal))
        {
            return BCrypt.Net.BCrypt.Verify(password, hash);
        }

        string made = hash.StartsWith(Sha, StringComparison.Ordinal) ? ShaOf(bytes) : ApacheMd5(bytes, hash.Split('$')[2]);
        return CryptographicOperations.FixedTimeEquals(Encoding.ASCII.GetBytes(made), Encoding.ASCII.GetBytes(hash));
    }

    private static string TextOf(KubeObject secret, string key) => Decode(secret.Root.Get("data").Text(key));

    private static string Decode(string data) => Encoding.UTF8.GetString(GoBase64.Decode(data)).TrimStart('\uFEFF').Trim();

    private static PasswordFile Of(string[][] users, string refusal)
    {
        if (users.Length == 0 || !users.All(static user => user.Length > 1 && KnownHash().IsMatch(user[1])))
        {
            throw new FormatException(refusal + ": bcrypt up to cost 12, apr1 or SHA");
        }

        return new PasswordFile(users.DistinctBy(static user => user[0]).ToDictionary(static user => user[0], static user => user[1]));
    }

#pragma warning disable CA5350 // htpasswd's formats prescribe SHA-1 and MD5.
    private static string ShaOf(byte[] password) => Sha + Convert.ToBase64String(SHA1.HashData(password));
#pragma warning restore CA5350

    /// <summary>MD5-crypt with Apache's magic string, the default of htpasswd.</summary>
    private static string ApacheMd5(byte[] password, string saltText)
    {
        const string Digits = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
#pragma warning disable CA5351
        static byte[] Md5(byte[] content) => MD5.HashData(content);
#pragma warning restore CA5351
        byte[] salt = Encoding.ASCII.GetBytes(saltText), mixed = Md5([.. password, .. salt, .. password]), none = [];
        List<byte> first = [.. password, .. Encoding.ASCII.GetBytes(Apr1), .. salt, .. password.Select((_, i) => mixed[i % mixed.Length])];
        for (int bits = password.Length; bits > 0; bits >>= 1)
        {
            first.Add(bits % 2 == 1 ? (byte)0 : password[0]);
        }

        byte[] sum = Md5([.. first]);
        for (int i = 0; i < 1000; i++)
        {
            (byte[] head, byte[] tail) = i % 2 == 1 ? (password, sum) : (sum, password);
            sum = Md5([.. head, .. i % 3 > 0 ? salt : none, .. i % 7 > 0 ? password : none, .. tail]);
        }

        // The digest is written in this order, six bits at a time, lowest bits first.
        int[][] groups = [[0, 6, 12], [1, 7, 13], [2, 8, 14], [3, 9, 15], [4, 10, 5], [11]];
        return $"{Apr1}{saltText}$" + string.Concat(groups.SelectMany(group => Enumerable.Range(0, group.Length + 1)
            .Select(n => Digits[(group.Aggregate(0, (value, i) => (value << 8) | sum[i]) >> (6 * n)) & 63])));
    }

    // The bcrypt cost is limited, because the author of a Secret would otherwise choose how long the server computes.
    [GeneratedRegex(@"^(\$2[aby]\$(0[4-9]|1[0-2])\$[./A-Za-z0-9]{53}|\$apr1\$[!-#%-~]{1,8}\$[./A-Za-z0-9]{22}"
        + @"|\{SHA\}[+/A-Za-z0-9]{27}=)\z")]
    private static partial Regex KnownHash();
}

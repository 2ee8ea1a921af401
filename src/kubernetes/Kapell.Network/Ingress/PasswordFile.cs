using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Network.Ingress;

/// <summary>The users of basic authentication with their password hashes, from a Secret in ingress-nginx's formats.</summary>
internal sealed partial class PasswordFile(string realm, Dictionary<string, string> hashes)
{
    private const string Apr1 = "$apr1$", Sha = "{SHA}";

    /// <summary>The text that a browser shows when it asks for the password. Printable ASCII without quotes.</summary>
    public string Realm => realm;

    /// <summary>Reads the Secret that the annotation <c>auth-secret</c> names. Only a Secret of the owner's namespace is used.</summary>
    /// <param name="prefix">The prefix of the annotations, with its slash.</param>
    /// <param name="fault">The reason if the result is null. It never has any of the Secret's content.</param>
    public static PasswordFile? Of(KubeObject owner, string prefix, Func<ObjectKey, KubeObject?> find, out string? fault)
    {
        string name = owner.Annotations.GetValueOrDefault(prefix + "auth-secret", "");
        name = name.StartsWith(owner.Namespace + "/", StringComparison.Ordinal) ? name[(owner.Namespace.Length + 1)..] : name;
        if (name.Contains('/', StringComparison.Ordinal) || find(new ObjectKey(owner.Namespace, name)) is not { } secret)
        {
            fault = $"{prefix}auth-secret must name a Secret in the namespace {owner.Namespace}, and \"{name}\" is none";
            return null;
        }

        JsonElement data = secret.Root.Get("data");
        string Value(string key) => Encoding.UTF8.GetString(Convert.FromBase64String(data.Text(key))).TrimStart('\uFEFF').Trim();
        bool isMap = owner.Annotations.GetValueOrDefault(prefix + "auth-secret-type") == "auth-map";
        string[][] users = isMap && data.ValueKind == JsonValueKind.Object
            ? [.. data.EnumerateObject().Select(user => new[] { user.Name, Value(user.Name) })]
            : [.. Value("auth").Split('\n', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
                .Where(static line => line[0] != '#').Select(static line => line.Split(':'))];
        if (users.Length == 0 || !users.All(static user => user.Length > 1 && KnownHash().IsMatch(user[1])))
        {
            fault = $"the Secret {name} must have lines of htpasswd under the key auth: bcrypt up to cost 12, apr1 or SHA";
            return null;
        }

        fault = null;
        string shown = owner.Annotations.GetValueOrDefault(prefix + "auth-realm", "Authentication Required");
        return new PasswordFile(string.Concat(shown.Where(static c => c is >= ' ' and <= '~' and not ('"' or '\\'))),
            users.DistinctBy(static user => user[0]).ToDictionary(static user => user[0], static user => user[1]));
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

#pragma warning disable CA5350 // htpasswd's formats prescribe SHA-1 and MD5.
        string made = hash.StartsWith(Sha, StringComparison.Ordinal) ? Sha + Convert.ToBase64String(SHA1.HashData(bytes))
            : ApacheMd5(bytes, hash.Split('$')[2]);
#pragma warning restore CA5350
        return CryptographicOperations.FixedTimeEquals(Encoding.ASCII.GetBytes(made), Encoding.ASCII.GetBytes(hash));
    }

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

using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.RegularExpressions;
using Xunit;

namespace Kapell.Kube.Tests.Packages;

/// <summary>A record prints all its properties unless it overrides ToString. This test finds every type that prints a secret so.</summary>
public sealed partial class PrintedSecretsTests
{
    private const string Secret = "s3cr3t-marker";
    private const BindingFlags Own = BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Instance;

    // Members with a suspicious name and no secret.
    private static readonly string[] Harmless =
    [
        "EtcdOptions.ClusterToken", "RestoreSettings.ClusterToken", // only a salt for the cluster's ID
        "ClusterFacts.AuthorityPem",
        "Token.Text", // of CEL's lexer; the kubelet's is TokenCache+Token
        "ContinueToken.StartKey", "BootstrapToken.Id",
        "BasicLogin.Realm", "BasicLogin.UserHeader", // sent to every visitor; the name of a header
    ];

    [Fact]
    public void No_type_prints_a_token_password_key_or_phrase()
    {
        Type[] types = [.. Directory.EnumerateFiles(AppContext.BaseDirectory, "Kapell.*.dll").Append("kapell.dll")
            .Select(static f => Path.GetFileNameWithoutExtension(f))
            // Protobuf messages are generated, and print what is on the wire.
            .Where(static name => !name.EndsWith("Tests", StringComparison.Ordinal) && name != "Kapell.Etcd.Protocol")
            .SelectMany(static name => Assembly.Load(name).GetTypes())
            .Where(static t => t is { IsAbstract: false, ContainsGenericParameters: false, IsByRefLike: false }
                && !t.IsAssignableTo(typeof(Google.Protobuf.IMessage))
                && t.GetMethod(nameof(ToString), Type.EmptyTypes)?.DeclaringType?.Namespace?.StartsWith("Kapell", StringComparison.Ordinal)
                    == true)];
        (Type Type, FieldInfo Field)[] suspects = [.. types.SelectMany(static t => t.GetFields(Own).Select(f => (t, f)))
            .Where(static s => s.f.FieldType == typeof(string) && IsSuspect(s.t, NameOf(s.f)))];
        Assert.Contains(suspects, static s => s.Type == typeof(Kapell.Client.RestConfig));
        Assert.Equal("", string.Join(' ', suspects.Where(static s => Prints(s.Type, s.Field))
            .Select(static s => $"{s.Type.FullName}.{NameOf(s.Field)}")));
    }

    private static bool IsSuspect(Type type, string member) =>
        (SecretName().IsMatch(member) || SecretHolder().IsMatch(type.Name))
        && !Harmless.Contains($"{type.FullName![(type.Namespace!.Length + 1)..]}.{member}");

    private static string NameOf(FieldInfo field) => field.Name.TrimStart('<', '_').Split('>')[0];

    private static bool Prints(Type type, FieldInfo secret)
    {
        object instance = RuntimeHelpers.GetUninitializedObject(type);
        foreach (FieldInfo field in type.GetFields(Own))
        {
            Type kind = field.FieldType;
            field.SetValue(instance, field == secret ? Secret : kind == typeof(string) ? "" : kind == typeof(Uri) ? new Uri("https://a")
                : kind.IsAssignableFrom(typeof(string[])) ? Array.Empty<string>() : field.GetValue(instance));
        }

        return instance.ToString()!.Contains(Secret, StringComparison.Ordinal);
    }

    [GeneratedRegex("(token|password|secret|phrase|pem|(private|secret|access|signing|api)key|keydata|credentials?|jwt)$",
        RegexOptions.IgnoreCase)]
    private static partial Regex SecretName();

    [GeneratedRegex("(Token|Credentials?|Password|Phrase|Secret|Login|PrivateKey)$")]
    private static partial Regex SecretHolder();
}

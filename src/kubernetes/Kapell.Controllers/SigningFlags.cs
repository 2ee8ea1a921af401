using Kapell.Base;
using Kapell.Controllers.Running;

namespace Kapell.Controllers;

/// <summary>The flags <c>--cluster-signing-*</c>: one CA for all built-in signers, or one for each.</summary>
internal sealed class SigningFlags
{
    private static readonly (string Flag, string Signer)[] Names =
    [
        ("kube-apiserver-client", "kubernetes.io/kube-apiserver-client"), ("kubelet-client", "kubernetes.io/kube-apiserver-client-kubelet"),
        ("kubelet-serving", "kubernetes.io/kubelet-serving"), ("legacy-unknown", "kubernetes.io/legacy-unknown"),
    ];

    private readonly Pair _all;
    private readonly Dictionary<string, Pair> _bySigner;
    private readonly FlagValue<TimeSpan> _duration;

    public SigningFlags(FlagSet flags)
    {
        Pair Declare(string prefix, string signers) => new(prefix,
            flags.String(prefix + "-cert-file", "", $"CA certificate that signs requests to {signers}; needs the key file too."),
            flags.String(prefix + "-key-file", "", "Private RSA or ECDSA key of that CA."));
        flags.Group("Signing of certificates");
        _all = Declare("cluster-signing", "the cluster's own signers");
        _duration = flags.Duration("cluster-signing-duration", TimeSpan.FromDays(365), "Maximum lifetime of signed certificates.");
        _bySigner = Names.ToDictionary(static n => n.Signer, n => Declare("cluster-signing-" + n.Flag, n.Signer));
    }

    /// <exception cref="FlagException">A certificate and key pair is incomplete, or is combined with the pair for all signers.</exception>
    public void Check()
    {
        if (_bySigner.Values.Prepend(_all).FirstOrDefault(static p => p.IsGiven != p.Cert.Value.Length > 0) is { } half)
        {
            throw new FlagException($"--{half.Prefix}-cert-file and --{half.Prefix}-key-file must be given together");
        }

        if (_all.IsGiven && _bySigner.Values.FirstOrDefault(static p => p.IsGiven) is { } own)
        {
            throw new FlagException(
                $"--cluster-signing-cert-file is for all signers and cannot be used with --{own.Prefix}-cert-file; give each its own pair");
        }
    }

    /// <summary>Returns a function that loads the CA of each configured signer; null if none is configured.</summary>
    public Func<Prng, IReadOnlyDictionary<string, ClusterSigner>>? Signers()
    {
        if (!_all.IsGiven && !_bySigner.Values.Any(static p => p.IsGiven))
        {
            return null;
        }

        return random =>
        {
            ClusterSigner Load(Pair pair, Prng own) =>
                ClusterSigner.Load(pair.Prefix, pair.Cert.Value, pair.Key.Value, _duration.Value, own);
            ClusterSigner? all = _all.IsGiven ? Load(_all, random) : null;
            return _bySigner.Where(p => all is not null || p.Value.IsGiven)
                .ToDictionary(static p => p.Key, p => all ?? Load(p.Value, random.Split()));
        };
    }

    private sealed record Pair(string Prefix, FlagValue<string> Cert, FlagValue<string> Key)
    {
        public bool IsGiven => Key.Value.Length > 0;
    }
}

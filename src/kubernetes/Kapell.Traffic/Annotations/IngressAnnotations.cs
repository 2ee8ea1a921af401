using Kapell.Base;
using Kapell.Machinery;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Steps;

namespace Kapell.Traffic.Annotations;

/// <summary>
/// The meaning of the annotations of an Ingress or Service. Each annotation of an ingress controller acts, gets a warning, or closes the
/// routes because it may restrict access.
/// </summary>
internal sealed class IngressAnnotations
{
    public const string Nginx = "nginx.ingress.kubernetes.io/", Traefik = "traefik.ingress.kubernetes.io/";

    /// <summary>The field of a refused Ingress's stand-in that sets <see cref="IngressGuard.ClosesHost"/>.</summary>
    public const string ClosesHostField = "kapellClosesHost";

    /// <summary>ingress-nginx has about 130 annotations. Each one that is unknown is compared with all guards.</summary>
    private const int CountMax = 256;

    private const int StepsMax = 512, MessagesMax = 64, MessageLengthMax = 1024;
    private readonly SortedDictionary<string, string> _unread = new(StringComparer.Ordinal);
    private readonly bool _isService;
    private HashSet<string>? _tlsHosts;
    private int _count;

    private IngressAnnotations(KubeObject owner, AnnotationSources sources, bool isService)
    {
        (Owner, Sources, _isService) = (owner, sources, isService);
        Dialect = isService ? Dialect.Kapell : sources.Classes.Find(IngressClasses.NameOf(owner)) ?? Dialect.Kapell;
        Tuning = new IngressTuning { Dialect = Dialect };
        foreach ((string key, string value) in owner.Annotations)
        {
            // Traefik ignores the letter case of its names, as in router.entryPoints.
            Collect(PrefixOf(key) == Traefik ? key.ToLowerInvariant() : key, value.Trim());
        }
    }

    public KubeObject Owner { get; }

    public AnnotationSources Sources { get; }

    public Dialect Dialect { get; }

    public IngressGuard Guard { get; } = new();

    public IngressTuning Tuning { get; set; }

    /// <summary>True if <c>ssl-redirect</c> is switched off.</summary>
    public bool AllowsHttp { get; set; }

    /// <summary>Null unless the Ingress takes a share of another one's requests.</summary>
    public Canary? Canary { get; set; }

    /// <summary>The size of the Middlewares that were translated into steps.</summary>
    public long MiddlewareBytes { get; set; }

    /// <summary>A message for each annotation that does not act as under its controller.</summary>
    public List<string> Warnings { get; } = [];

    private string ControllerName => Dialect == Dialect.Nginx ? "ingress-nginx" : "Traefik";

    public static IngressAnnotations OfIngress(KubeObject ingress, AnnotationSources sources)
    {
        if (sources.Read.TryGetValue(ingress, out IngressAnnotations? read))
        {
            return read;
        }

        read = sources.Read[ingress] = new IngressAnnotations(ingress, sources, isService: false);
        read.ReadGuards();
        NginxAnnotations.Read(read);
        TraefikAnnotations.ReadRouter(read);
        TraefikAnnotations.ReadService(read);
        read.JudgeUnread();
        if (read.Guard.Steps.Count > StepsMax)
        {
            read.Guard.Steps.Clear();
            read.Guard.Faults.Add($"its annotations and Middlewares set more than {StepsMax} headers and other steps; remove some");
        }

        if (Fault.OfRefused(ingress) is { } refusal)
        {
            read.Guard.Faults.Add(refusal.Message);
            read.Guard.ClosesHost = ingress.Root.Bool(ClosesHostField);
        }

        return read;
    }

    public static IngressAnnotations OfService(KubeObject service, AnnotationSources sources)
    {
        if (sources.Read.TryGetValue(service, out IngressAnnotations? read))
        {
            return read;
        }

        read = sources.Read[service] = new IngressAnnotations(service, sources, isService: true);
        if (sources.ClosedServices.Contains(service.Key))
        {
            read.Guard.Faults.Add($"an Ingress or policy that protects the Service {service.Name} is not served; see its events");
        }

        read.ReadGuards();
        TraefikAnnotations.ReadService(read);
        read.JudgeUnread();
        return read;
    }

    /// <summary>True if <c>spec.tls</c> has a certificate for some host that a rule's host matches.</summary>
    public bool NamesInTls(string host)
    {
        _tlsHosts ??= [.. Owner.Spec.Items("tls").SelectMany(static t => t.Items("hosts").Select(h => h.ToString()).DefaultIfEmpty(""))];
        return host is "" or ['*', ..] ? _tlsHosts.Any(name => Hostnames.Intersect(name, host) is not null)
            : _tlsHosts.Overlaps(Hostnames.Covering(host));
    }

    /// <summary>Returns a reader for which an invalid value closes the routes.</summary>
    public AnnotationReader Strict(string prefix) => new(_unread, prefix, Close);

    /// <summary>Returns a reader for which an invalid value is a warning.</summary>
    public AnnotationReader Lenient(string prefix) => new(_unread, prefix, (key, problem) => Warn(key, "has no effect: " + problem));

    /// <param name="predicate">Continues the sentence whose subject is the annotation.</param>
    public void Warn(string key, string predicate) => Note(Warnings, $"{Subject(key)} {predicate}");

    public void Close(string key, string problem)
    {
        Note(Guard.Faults, $"{Subject(key)}: {problem}");
        Guard.ClosesHost |= ForeignAnnotations.IsHostWide(NameOf(key));
    }

    private static void Note(List<string> messages, string message)
    {
        if (messages.Count < MessagesMax)
        {
            messages.Add(message.Length > MessageLengthMax ? message[..MessageLengthMax] : message);
        }
    }

    private static string PrefixOf(string key) => key[..(key.IndexOf('/', StringComparison.Ordinal) + 1)];

    private static string NameOf(string key) => key[PrefixOf(key).Length..];

    private string Subject(string key) => _isService ? $"annotation {key} of service {Owner.Name}" : $"annotation {key}";

    private void Collect(string key, string value)
    {
        // A Service's other annotations, such as load-balancer-source-ranges, are about its own addresses.
        bool isRelevant = ForeignAnnotations.IsOfController(key) || (!_isService && ForeignAnnotations.SoundsLikeGuard(key));
        if (!isRelevant || KnownAnnotations.IsFulfilled(NameOf(key), value))
        {
            return;
        }

        if (++_count > CountMax)
        {
            Guard.ClosesHost |= ForeignAnnotations.IsHostWide(NameOf(key));
            if (_count == CountMax + 1)
            {
                Close(key, $"only {CountMax} annotations of ingress controllers are read, and the others may restrict access; remove some");
            }

            return;
        }

        bool isOfDialect = Dialect switch
        {
            Dialect.Nginx => PrefixOf(key) == Nginx,
            Dialect.Traefik => key.StartsWith(Traefik + "router.", StringComparison.Ordinal),
            _ => true,
        };
        if (_unread.ContainsKey(key))
        {
            Close(key, "it is given twice, in different letter case");
        }
        else if (isOfDialect)
        {
            _unread[key] = value;
        }
        else if (KnownAnnotations.ResemblesAccessControl(NameOf(key)) || IsMisplacedGuard(key))
        {
            _unread[key] = value;
            Warn(key, $"counts here, because it is meant to restrict access; {ControllerName} ignores it");
        }
        else
        {
            Warn(key, $"has no effect: {ControllerName} ignores it on an Ingress too");
        }
    }

    /// <summary>True for a guard whose prefix is a misspelling of the one that its class reads.</summary>
    private bool IsMisplacedGuard(string key) =>
        Closest.To(PrefixOf(key), [Dialect == Dialect.Nginx ? Nginx : Traefik]) is not null
        && KnownAnnotations.GuardResembling(NameOf(key), Dialect) is not null;

    private void ReadGuards()
    {
        foreach (string prefix in _unread.Keys.Select(PrefixOf).Distinct().ToArray())
        {
            new GuardAnnotations(this, Strict(prefix)).Read();
        }
    }

    private void JudgeUnread()
    {
        foreach ((string key, string value) in _unread)
        {
            string name = NameOf(key);
            bool isListed = PrefixOf(key) is Nginx or Traefik;
            string? guard = KnownAnnotations.GuardResembling(name, PrefixOf(key) == Traefik ? Dialect.Traefik : Dialect.Nginx);
            if (ForeignAnnotations.IsHarmless(name, value) || (isListed && KnownAnnotations.IsTuning(name)))
            {
                Warn(key, "has no effect with this controller");
            }
            else if (isListed && guard is not null && guard != name)
            {
                Close(key, $"there is no such annotation, and it may be meant to restrict access; did you mean {guard}?");
            }
            else if (isListed && guard is null && !KnownAnnotations.ResemblesAccessControl(name))
            {
                Warn(key, "has no effect: its own controller has no such annotation");
            }
            else
            {
                Close(key, "it may restrict access, and this controller does not enforce it; remove it, or use a controller that does");
            }
        }
    }
}

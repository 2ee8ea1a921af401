using Kapell.Traffic.Steps;

namespace Kapell.Traffic.Annotations;

/// <summary>Reads Traefik's annotations. <see cref="GuardAnnotations"/> reads its entry points.</summary>
internal static class TraefikAnnotations
{
    public static void ReadRouter(IngressAnnotations into)
    {
        if (into.Dialect == Dialect.Traefik)
        {
            into.Guard.Steps.Add(new RequestHeader("X-Forwarded-Prefix", RequestText.Empty));
            int? priority = into.Lenient(IngressAnnotations.Traefik).Number("router.priority");
            into.Tuning = into.Tuning with { Priority = priority > 0 ? priority : null };
        }

        TraefikMiddlewares middlewares = new(into);
        string[] references = into.Strict(IngressAnnotations.Traefik).Read("router.middlewares", AnnotationValue.List) ?? [];
        foreach (string reference in references.Take(TraefikMiddlewares.CountMax + 1)) // one too many closes the routes
        {
            middlewares.Add(reference);
        }
    }

    public static void ReadService(IngressAnnotations into)
    {
        AnnotationReader annotations = into.Lenient(IngressAnnotations.Traefik + "service.");
        into.Tuning = into.Tuning with
        {
            Protocol = into.Tuning.Protocol ?? annotations.Choice("serversscheme", "http", "https", "h2c"),
            PassesHost = annotations.Switch("passhostheader") != false,
            Sticky = into.Tuning.Sticky ?? ReadCookie(annotations),
        };
    }

    private static StickyCookie? ReadCookie(AnnotationReader annotations)
    {
        if (annotations.Switch("sticky.cookie") != true)
        {
            return null;
        }

        annotations.Choice("sticky.cookie.httponly", "true");
        return new StickyCookie(annotations.Read("sticky.cookie.name", AnnotationValue.Name) ?? StickyCookie.UsualName)
        {
            Path = annotations.Read("sticky.cookie.path", AnnotationValue.Path),
            SameSite = annotations.Choice("sticky.cookie.samesite", "None", "Lax", "Strict"),
            IsSecure = annotations.Switch("sticky.cookie.secure") == true,
            MaxAge = annotations.Number("sticky.cookie.maxage") is int seconds and > 0 ? seconds : null,
        };
    }
}
